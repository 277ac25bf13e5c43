package webhooks

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/mdtest"
	"github.com/syllecta/syllecta/test/internal/senders"
)

// TestExamplesOfOtherSenders runs the bash blocks that precede the tables of senders. A block that calls curl must print the
// text block that follows it.
func TestExamplesOfOtherSenders(t *testing.T) {
	t.Parallel()
	examples := mdtest.Read(t, sendersPage).Before("Popular senders")
	blocks := examples.Blocks()
	g := newGuideReader(t)

	compared := 0
	for i, block := range blocks {
		if block.Language != "bash" {
			continue
		}
		got := g.run(t, block.Code)
		if !strings.Contains(block.Code, "curl ") {
			continue
		}
		if i+1 == len(blocks) || blocks[i+1].Language != "text" {
			t.Fatalf("the page does not show the output of:\n%s", block.Code)
		}
		// Not every response ends in a newline.
		want := blocks[i+1].Code
		if strings.ReplaceAll(got, "\n", "") != strings.ReplaceAll(want, "\n", "") {
			t.Errorf("%sgot:\n%s\nwant:\n%s", block.Code, got, want)
		}
		compared++
	}
	if sources := strings.Count(examples.Text, "syllecta source create"); compared != sources {
		t.Errorf("compared the output of %d examples, want one for each of the %d sources", compared, sources)
	}
	for _, event := range g.events(t, "") {
		g.awaitDelivery(t, event)
	}
}

func senderNamed(t *testing.T, name string) senders.Sender {
	all := senders.All()
	i := slices.IndexFunc(all, func(s senders.Sender) bool { return s.Name == name })
	if i < 0 {
		t.Fatalf("package senders does not imitate %s", name)
	}
	return all[i]
}

// TestStepsForNotion follows the page from a token in the URL to Notion's signature.
func TestStepsForNotion(t *testing.T) {
	t.Parallel()
	blocks := mdtest.Read(t, sendersPage).Section("Notion").Blocks()
	if len(blocks) != 3 {
		t.Fatalf("the section has %d blocks of commands, want 3", len(blocks))
	}
	create, switchToSignature, removeToken := blocks[0].Code, blocks[1].Code, blocks[2].Code
	notion := senderNamed(t, "Notion")
	g := newGuideReader(t)

	g.run(t, create)
	token := strings.TrimSpace(g.run(t, "cat temporary-token"))
	send := func(m senders.Message, c senders.Credential) response {
		r := notion.Request(m, c)
		r.Query.Set("key", token)
		return g.send(t, "generic/notion", r)
	}
	verification := senders.Message{Body: `{"verification_token":"` + notion.Secret() + `"}`}
	if got := send(verification, senders.RightSecret); got.status != http.StatusOK {
		t.Fatalf("the verification: got %v, want the status 200", got)
	}
	event := g.events(t, "notion")[0]
	if got := string(g.awaitDelivery(t, event).Payload); got != verification.Body {
		t.Errorf("the service got %s, want %s", got, verification.Body)
	}
	if shown := g.run(t, "syllecta events show --tenant shop "+event.EventID); strings.Contains(shown, notion.Secret()) {
		t.Errorf("events show does not mask the secret:\n%s", shown)
	}

	g.writeFile(t, "notion-secret", notion.Secret())
	shown := g.run(t, switchToSignature)
	firstSecret := regexp.MustCompile(`(?m)^secret (sec_\w+) +ends in`).FindStringSubmatch(shown)
	if firstSecret == nil {
		t.Fatalf("source show lists no secret:\n%s", shown)
	}
	g.run(t, strings.Replace(removeToken, "OLD_SECRET_ID", firstSecret[1], 1))

	if got := send(notion.First, senders.NoSecret); got.status != http.StatusBadRequest {
		t.Errorf("an event with only the token: got %v, want the status 400", got)
	}
	if got := send(notion.First, senders.RightSecret); got.status != http.StatusOK {
		t.Fatalf("a signed event: got %v, want the status 200", got)
	}
	if got := g.awaitDelivery(t, g.events(t, "notion")[0]); got.ID != notion.First.ID {
		t.Errorf("the service got the event %q, want %q", got.ID, notion.First.ID)
	}
}
