//go:build !machines

package manual

import (
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// lessonBrowser is the reader's tab with the Backoffice.
type lessonBrowser struct {
	lesson *lesson
	client *http.Client
	at     *url.URL
	page   string
}

// signIn opens the link that dev printed, and clicks Continue. The first page must match the pattern.
func (l *lesson) signIn(pattern string) *lessonBrowser {
	jar, err := cookiejar.New(nil)
	assert.Must(l.t, err)
	b := &lessonBrowser{lesson: l, client: &http.Client{Jar: jar, Timeout: testcluster.Patience}, at: &url.URL{}}
	link := l.find(l.dev, `Open +(\S+)`)
	b.open(http.MethodGet, link, "Continue")
	b.open(http.MethodPost, link, pattern)
	return b
}

// open repeats its request until the page matches the pattern, because the node of dev's link may be one that was killed.
func (b *lessonBrowser) open(method, link, pattern string) {
	address, err := b.at.Parse(link)
	assert.Must(b.lesson.t, err)
	wholePage := regexp.MustCompile(`(?s)` + pattern + `.*</html>`)
	testcluster.Eventually(b.lesson.t, link+" shows "+pattern, func() bool {
		request, err := http.NewRequest(method, address.String(), nil)
		assert.Must(b.lesson.t, err)
		response, err := b.client.Do(request)
		if err != nil {
			b.page = err.Error()
			return false
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body) // a part of the page fails the match below
		b.page = html.UnescapeString(string(body))
		b.at = response.Request.URL
		return wholePage.MatchString(b.page)
	}, func() string { return b.page })
}

// click follows the link with that label.
func (b *lessonBrowser) click(label, pattern string) {
	link := b.lesson.find(b.page, `href="([^"]+)"[^>]*>(?:<svg[^>]*><use[^>]*></svg>)?(?:<span>)?`+label+` ?<`)
	b.open(http.MethodGet, link, pattern)
}
