// The focus follows a row of a list to its details, and returns to the row. Each step loads a page, so the tab remembers the
// previous page and, for each list, the link that was opened.
/* global $ -- from app.js, which is served in the same file */
const rowLinks = 'main tr a:not([hx-get])'
const openedKey = page => `opened ${page.pathname}`
const openedFrom = page => JSON.parse(sessionStorage.getItem(openedKey(page)))

addEventListener('click', e => {
  const link = e.target.closest(rowLinks)
  if (!link) return
  const opened = { href: link.href, row: link.closest('tr').sectionRowIndex }
  sessionStorage.setItem(openedKey(location), JSON.stringify(opened))
})
addEventListener('pagehide', () => sessionStorage.setItem('previous', location.href))

// Before pageshow, the browser's jump to the URL's fragment would take the focus away again.
addEventListener('pageshow', e => {
  const previous = new URL(sessionStorage.getItem('previous') ?? location.href)
  const target = detailsHeading(previous) ?? returnToList(previous)
  const focusIsTaken = !e.persisted && document.activeElement !== document.body
  if (!target || focusIsTaken) return
  const isHeading = target.matches('h1, h2')
  if (isHeading) target.tabIndex = -1
  target.focus({ preventScroll: isHeading }) // after a replay, the outcome stays in view
})

// detailsHeading returns the heading of the drawer, or of a page that a row has opened.
function detailsHeading(previous) {
  const openedByRow = openedFrom(previous)?.href === location.href
  return $('.drawer h2') ?? (openedByRow ? $('main h1') : null)
}

// returnToList forgets the link that was opened from this page. It returns the element to focus if the visitor comes from there.
function returnToList(previous) {
  const opened = openedFrom(location)
  sessionStorage.removeItem(openedKey(location))

  const closedDrawer = location.hash === `#${previous.searchParams.get('event')}`
  if (closedDrawer) {
    // A replayed event may have left the list. The row in its place is then the next one to work on.
    const rows = [...document.querySelectorAll('.open')]
    return $('tr:target .open') ?? rows[opened?.row ?? 0] ?? rows.at(-1) ?? $('main h1')
  }
  const link = [...document.querySelectorAll(rowLinks)].find(a => a.href === opened?.href)
  return link?.pathname === previous.pathname ? link : null
}

addEventListener('keydown', e => {
  const escapeIsTaken = $('dialog[open], :popover-open') || e.target.matches('input, textarea, select')
  const close = $('.drawer [aria-label=Close]')
  if (e.key !== 'Escape' || escapeIsTaken || !close) return
  e.preventDefault() // Escape would also stop the navigation
  close.click()
})
