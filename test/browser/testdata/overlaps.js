// Evaluates to a list of the texts that are drawn over other texts, or beyond the window's edge.
(() => {
  const tolerance = 3 // in pixels; the boxes of adjacent lines touch

  const intersect = (a, b) => ({
    left: Math.max(a.left, b.left), right: Math.min(a.right, b.right),
    top: Math.max(a.top, b.top), bottom: Math.min(a.bottom, b.bottom),
  })
  const hasArea = box => box.right - box.left > tolerance && box.bottom - box.top > tolerance

  // visibleLines returns a box for each line of a text node, without the parts that its ancestors clip.
  function visibleLines(node) {
    if (!node.parentElement.checkVisibility({ opacityProperty: true })) return []
    const range = new Range()
    range.selectNode(node)
    let boxes = [...range.getClientRects()]
    for (let e = node.parentElement; e; e = e.parentElement) {
      const style = getComputedStyle(e)
      if (style.display === 'none') return [] // checkVisibility misses hidden groups in SVG
      if (style.clipPath !== 'none') return []
      if (style.overflow !== 'visible') boxes = boxes.map(box => intersect(box, e.getBoundingClientRect()))
    }
    return boxes.filter(hasArea)
  }

  // A dialog or a drawer covers the page on purpose, so only the top layer counts.
  const layer = ['dialog[open]', '.drawer', 'main'].map(selector => document.querySelector(selector)).find(Boolean)
  const walker = document.createTreeWalker(layer, NodeFilter.SHOW_TEXT)
  const earlier = []
  const faults = new Set()
  const clips = getComputedStyle(layer).overflow !== 'visible'
  if (clips && layer.scrollWidth > layer.clientWidth) faults.add('the content is wider than its frame')
  while (walker.nextNode()) {
    const text = walker.currentNode.data.trim()
    if (!text) continue
    const boxes = visibleLines(walker.currentNode)
    for (const box of boxes) {
      if (box.right > innerWidth) faults.add(`"${text}" is off screen`)
      const covered = earlier.find(line => hasArea(intersect(box, line.box)))
      if (covered) faults.add(`"${text}" overlaps "${covered.text}"`)
    }
    earlier.push(...boxes.map(box => ({ text, box })))
  }
  return [...faults]
})()
