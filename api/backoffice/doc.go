// Package backoffice serves the web pages of a node: templates that the server renders, with htmx for live updates.
//
// A page is made only from responses of /v1. The package has no other way to the state, so scopes, limits, audit entries and error
// texts exist once. It calls the API in this process (transport.go): the context says who is signed in, and the API checks that.
// The API gives a record's result as it was saved, so the page of a record masks it, by the rules for payloads.
//
// # Adding a page
//
// Take overview.go and templates/overview.html as the model.
//
//  1. Add a row to pages in page.go: the address, the template, the name in the navigation, the scope that the API asks for, and how
//     often the page asks for changes.
//  2. Write its function, func(ctx context.Context, v *visit) (page, error). It calls v.api with ctx, and returns what the template
//     shows as .Page. It returns errors as they are: visit.fail shows the API's words with the request id, asks for a new sign-in,
//     or says that there is no leader.
//  3. Write the template. It defines "title" and "main". Parts that several pages share are in templates/parts.html, sentences and
//     numbers in words.go, and v.Path("events") is the address of a page of the same tenant.
//  4. Test it in a file *_pages_test.go: apitest.SignedIn returns a browser that visits a whole server.
//
// An action is a row whose pattern begins with POST. Its form works without a script. It returns a redirect to the page that shows
// the result, or that page itself if it has a secret. No GET changes anything.
//
// # The documentation
//
// docs.go serves /docs, which needs no session. Package api/internal/docs renders those pages, inside the layout of this package.
//
// # Rules
//
// The Content-Security-Policy allows only files of this package: no style attributes, no inline scripts, no hx-on, and no filters in
// hx-trigger. Geometry of charts goes into SVG attributes.
//
// A page that is live asks for its own address again, and gets only its content. If it has changed, htmx morphs it in place. This is
// no click, so it does not prolong the session.
package backoffice
