// A selection survives an update. A morph keeps most selections by itself, but loses one whose element moves, or whose text node
// changes elsewhere. The same text is then selected again, within the nearest element that has an id, such as its row.

addEventListener('htmx:before:swap', e => { e.detail.ctx.selected = describeSelection() })
addEventListener('htmx:after:swap', e => {
  const selected = e.detail.ctx?.selected
  // A swap may have given a field the caret, as in a new dialog. A selection elsewhere would keep the keys from reaching it.
  if (document.activeElement.matches('input, textarea')) return
  if (selected && selectedRange()?.toString() !== selected.text) selectAgain(selected)
})

const selectedRange = () => getSelection().rangeCount > 0 ? getSelection().getRangeAt(0) : null

// describeSelection returns the selected text, the id of the element around it, and how often the text occurs earlier in that element.
function describeSelection() {
  const range = selectedRange()
  const text = range?.toString()
  if (!text) return null
  const ancestor = range.commonAncestorContainer
  const scope = (ancestor instanceof Element ? ancestor : ancestor.parentElement)?.closest('[id]')
  if (!scope) return null

  const before = new Range()
  before.setStart(scope, 0)
  before.setEnd(range.startContainer, range.startOffset)
  const start = before.toString().length
  const earlier = offsetsOf(text, scope).filter(offset => offset < start).length
  return { text, id: scope.getAttribute('id'), earlier } // in a form, the property id may be a field
}

// selectAgain does nothing if the text is gone.
function selectAgain({ text, id, earlier }) {
  const scope = document.getElementById(id)
  if (!scope) return
  const start = offsetsOf(text, scope)[earlier]
  if (start === undefined) return
  const first = characterAt(scope, start)
  const last = characterAt(scope, start + text.length - 1)
  getSelection().setBaseAndExtent(first.node, first.offset, last.node, last.offset + 1)
}

// offsetsOf returns where a text occurs in the text of an element.
function offsetsOf(text, scope) {
  const all = scope.textContent
  const offsets = []
  for (let at = all.indexOf(text); at >= 0; at = all.indexOf(text, at + 1)) offsets.push(at)
  return offsets
}

// characterAt turns an offset in the text of an element into a text node, and an offset in that node.
function characterAt(scope, offset) {
  const walker = document.createTreeWalker(scope, NodeFilter.SHOW_TEXT)
  while (offset >= walker.nextNode().length) offset -= walker.currentNode.length
  return { node: walker.currentNode, offset }
}
