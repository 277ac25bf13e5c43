// This file posts the forms. A form is sent once, however often it is clicked, and the page stays until the response is known.
// So a failure loses no input, not even a secret, which the server would never send back.
/* global $, openDialogs, pause, paused -- from app.js, which is served in the same file */

const responseTimeoutMs = 60000

// submitting is the form that waits for its response, or for the page that follows.
let submitting = null
addEventListener('pageshow', endSubmission)

// Signing in or out twice does no harm, and password managers watch for a plain form.
const isAction = form => form?.matches('[method=post]:not([action^="/backoffice/sign-"])')

// On a fast connection, the second click of a double click already hits the next page or dialog.
addEventListener('click', e => {
  const button = e.target.closest('button')
  if (e.detail > 1 && button?.type === 'submit' && isAction(button.form)) e.preventDefault()
}, true)

// On a slow connection, a double click would open the same dialog twice.
addEventListener('htmx:before:request', e => {
  if (e.detail.ctx.sourceElement.matches('[hx-swap=beforeend]') && $('dialog[open]')) e.preventDefault()
})

addEventListener('submit', async e => {
  const form = e.target
  if (!isAction(form)) return
  e.preventDefault()
  if (submitting) return
  submitting = form
  form.ariaBusy = 'true'

  const response = await post(form, e.submitter)
  const next = response.headers.get('HX-Redirect')
  if (next) {
    load(next)
    // If the visitor stops the next page from loading, this one stays.
    return window.navigation?.addEventListener('navigateerror', endSubmission, { once: true })
  }
  endSubmission()
  showResponse(form, response)
}, true)

function endSubmission() {
  submitting?.removeAttribute('aria-busy')
  submitting = null
}

// post returns the headers and the text of the response. Both are empty if no whole response has arrived.
async function post(form, submitter) {
  try {
    const response = await fetch(form.action, {
      method: 'POST',
      headers: { 'HX-Request': 'true' },
      body: new URLSearchParams(new FormData(form, submitter)),
      signal: AbortSignal.timeout(responseTimeoutMs),
    })
    return { status: response.status, headers: response.headers, text: await response.text() }
  } catch {
    return { headers: new Headers(), text: '' }
  }
}

// load loads a page, even the present one. If only the fragment differed, the browser would just scroll.
function load(path) {
  const here = new URL(location.href)
  const next = new URL(path, here)
  if (next.pathname !== here.pathname || next.search !== here.search) return location.assign(next)
  here.search += '&'
  history.replaceState(null, '', here)
  location.replace(next)
}

const parseHTML = text => new DOMParser().parseFromString(text, 'text/html')
const elementOf = text => parseHTML(text).body.firstElementChild

// These stand in for the templates failure-dialog and not-saved, which may be out of reach.
const failureDialog = `<dialog data-open closedby="any" aria-labelledby="failure-title"><h2 id="failure-title">Something went wrong</h2>
  <form method="dialog"><button class="main" autofocus>Close</button></form></dialog>`
const noResponse = `<p class="notice refused unknown" role="alert"><span class="state warn">Outcome unknown</span>
  <span>The node did not respond. Your change may have been applied. Check before you try again.</span><span></span></p>`
const tooManyRequests = `<p class="notice refused" role="alert"><span class="state bad">Failed</span>
  <span>You have sent too many requests. Nothing was changed.</span><span></span></p>`

function showResponse(form, { status, headers, text }) {
  const page = parseHTML(text)
  const part = page.body.firstElementChild
  const target = headers.get('HX-Retarget')
  if (headers.has('HX-Replace-Url')) history.replaceState(null, '', headers.get('HX-Replace-Url'))
  if (target === 'body') return insert(part, () => document.body.append(part))
  if (target) return insert(part, () => $(target).replaceWith(part))
  if ($('meta[name=htmx-config]', page)) return showPage(page)
  if (part?.matches('.refused')) return showFailure(form, part)

  // The Backoffice has not responded. The limit for each address rejects a request before it gets there.
  showFailure(form, elementOf(status === 429 ? tooManyRequests : noResponse))
}

// showPage shows a page that exists only as the response to the form, such as one with a new secret.
function showPage(page) {
  if (paused) pause()
  document.title = page.title
  const help = $('#keys-help') // app.js listens to its switch
  if (help) $('#keys-help', page)?.replaceWith(help)
  const { body } = page
  insert(body, () => document.body.replaceWith(body))
  scrollTo(0, 0)
}

// insert adds an element to the page by calling `place`, and then does what follows a swap of htmx.
function insert(element, place) {
  const toFocus = $('[autofocus]:not(dialog *)', element)
  toFocus?.removeAttribute('autofocus')
  place()
  window.htmx?.process(element)
  dispatchEvent(new CustomEvent('htmx:after:swap', { detail: { ctx: { toFocus } } }))
}

// showFailure shows a notice beside the form. On a live page it uses a dialog, because the next update would remove the notice.
function showFailure(form, notice) {
  if (!form.isConnected || form.closest('[hx-trigger^=every]')) {
    const dialog = elementOf(failureDialog)
    $('form', dialog).before(notice)
    document.body.append(dialog)
    return openDialogs()
  }

  // An earlier attempt with an unknown outcome may have been applied, even if this one has changed nothing.
  const outdated = notice.matches('.unknown') ? '[role=alert]' : '[role=alert]:not(.unknown)'
  for (const earlier of form.closest('dialog, main').querySelectorAll(outdated)) earlier.remove()
  const place = $('.ends', form) ?? form
  place.before(notice)
  notice.scrollIntoView({ block: 'nearest' })
}
