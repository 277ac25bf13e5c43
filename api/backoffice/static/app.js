// Everything works without this file. It adds the theme, keys, and dialogs that the server wants open.
const $ = (q, from = document) => from.querySelector(q)
const root = document.documentElement
const remember = (name, value) => { document.cookie = `syllecta-${name}=${value}; Path=/; Max-Age=31536000; SameSite=Lax` }

remember('zone', Intl.DateTimeFormat().resolvedOptions().timeZone)

// Browsers drop a Secure cookie outside a secure context, so signing in would fail without a word.
if (!isSecureContext) $('#needs-https')?.removeAttribute('hidden')

// While the page is paused, app.live.js leaves its content alone.
let paused = false
function pause() {
  paused = !paused
  $('[data-live]')?.setAttribute('aria-pressed', !paused)
}
addEventListener('htmx:after:swap', openDialogs)
// Both htmx and the browser would give a new element the focus, and the browser complains if it comes second.
addEventListener('htmx:before:swap', e => {
  const { ctx, tasks } = e.detail
  ctx.toFocus = tasks.map(task => $('[autofocus]:not(dialog *)', task.fragment)).find(Boolean)
  ctx.toFocus?.removeAttribute('autofocus')
})
addEventListener('htmx:after:swap', e => e.detail.ctx?.toFocus?.focus())
addEventListener('close', e => { if (e.target.matches('dialog[data-open]')) e.target.remove() }, true)
// With autofocus, the browser would also try the field of a closed menu while the page loads.
addEventListener('toggle', e => { if (e.target.matches('.menu:popover-open')) $('.find input', e.target)?.focus() }, true)
addEventListener('signed-in', () => $('#signed-out')?.remove())

// showDialog opens a dialog at its top, unless it shows an error. In a small window, the focus on Cancel would otherwise scroll
// the title and its warning out of view.
function showDialog(d) {
  d.showModal()
  if (!$('[role=alert]', d)) d.scrollTop = 0
}

function openDialogs() {
  for (const d of document.querySelectorAll('dialog[data-open]:not(:modal)')) {
    d.open = false // it may stand in the page, for browsers without a script
    showDialog(d)
  }
}
openDialogs()

addEventListener('click', e => {
  const b = e.target.closest('button')
  if (!b) return
  if ('themeSwitch' in b.dataset) {
    const dark = root.dataset.theme ? root.dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches
    remember('theme', root.dataset.theme = dark ? 'light' : 'dark')
  }
  if ('live' in b.dataset) pause()
  if (b.dataset.preset) for (const c of b.form.querySelectorAll('[type=checkbox]')) c.checked = b.dataset.preset.split(' ').includes(c.value)
  if (!('command' in b) && b.getAttribute('command') === 'show-modal') document.getElementById(b.getAttribute('commandfor')).showModal()
})

// A list that is searched here; without this file the form asks the server.
addEventListener('input', e => {
  const list = document.getElementById(e.target.dataset.find), q = e.target.value.trim().toLowerCase()
  for (const li of list?.children ?? []) li.hidden = !`${li.textContent} ${li.dataset.also}`.toLowerCase().includes(q)
})

// The style sheet hides the fields of the other verification methods. Once disabled, they keep their text, but are not sent.
function disableHiddenMethods() {
  for (const fields of document.querySelectorAll('[data-method]')) fields.disabled = getComputedStyle(fields).display === 'none'
}
addEventListener('change', disableHiddenMethods)
addEventListener('submit', disableHiddenMethods, true) // a browser restores a form without a change event

// Applying a time range also applies the type and the id that were typed beside it.
addEventListener('formdata', e => {
  if (!e.target.matches('.event-times')) return
  for (const field of document.querySelectorAll('.event-fields input:not([type=hidden])')) e.formData.set(field.name, field.value)
}, true)

// One choice of language for all samples, kept for the next visit.
const speak = language => { for (const r of document.querySelectorAll(`[data-lang][value="${language}"]`)) r.checked = true }
speak(localStorage.language)
addEventListener('change', e => { if ('lang' in e.target.dataset) speak(localStorage.language = e.target.value) })

// Single keys. They can be switched off, and do nothing while somebody types (WCAG 2.1.4).
let go = false
const keys = $('[data-keys]')
if (keys) keys.checked = localStorage.keys !== 'off'
keys?.addEventListener('change', () => { localStorage.keys = keys.checked ? 'on' : 'off' })
addEventListener('keydown', e => {
  if (!keys?.checked || e.ctrlKey || e.metaKey || e.altKey || $('dialog[open]') || e.target.matches('input, textarea, select')) return
  const rows = [...document.querySelectorAll('.open')]
  const at = rows.indexOf(e.target.closest('.drawer') ? $('[aria-selected] .open') : document.activeElement)
  if (go) [...document.querySelectorAll('.rail li a')].find(a => a.textContent.trim().toLowerCase().startsWith(e.key))?.click()
  go = !go && e.key === 'g'
  if (e.key === 'j') rows[Math.min(at + 1, rows.length - 1)]?.focus()
  if (e.key === 'k') rows[Math.max(at - 1, 0)]?.focus()
  if (e.key === '.') pause()
  if (e.key === '/') { e.preventDefault(); ($('main [type=search]') ?? $('.rail > .find input'))?.focus() }
  if (e.key === '?' && $('#keys-help')) showDialog($('#keys-help'))
})
