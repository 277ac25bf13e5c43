package gatewaycmd

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"runtime/debug"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/input"
)

// farewellTime bounds each thing that an interrupted listener still does: it finishes its attempts, and removes its destination.
const farewellTime = 5 * time.Second

// listenerGOGC makes the collector run less often. A listener keeps almost nothing, so its heap stays small anyway.
const listenerGOGC = 400

func newListen(t *cli.Terminal) *cobra.Command {
	var to, destination string
	var settings sourceFlags
	cmd := &cobra.Command{
		Use:   "listen SOURCE",
		Short: "Deliver the events of a source to a URL that the cluster cannot reach, until interrupted",
		Long: "Fetch each attempt from the cluster, send it to the URL of --to, and return the response. The command needs only\n" +
			"outgoing connections. The cluster needs the setting callback_allow_listeners, and an API key needs webhooks:write.\n\n" +
			"The command adds a temporary destination, which gets copies of new webhooks and affects no other destination. It is\n" +
			"removed with its events when the command ends, or after ten minutes without a listener.\n\n" +
			"With --destination, the command serves a lasting destination whose --callback-url is the word listener. Several\n" +
			"listeners share its attempts. While none is connected, the attempts fail as after a refused connection.",
		Example: `  syllecta listen stripe --tenant shop --to http://localhost:3000/webhooks
  syllecta listen stripe --api-key-file key --destination billing --to http://localhost:3000/webhooks --json`,
		Args: cobra.ExactArgs(1),
	}
	f := cli.NewTenantFlags(t)
	f.HintAtList("sources", "source list")
	f.AddTo(cmd, cli.OneTenantUsage)
	cmd.ValidArgsFunction = cli.CompleteFirst(completeSources(f))
	cmd.Flags().StringVar(&to, "to", "", "`url` of your service (required)")
	cmd.Flags().StringVar(&destination, "destination", "", "`name` of a lasting destination that is made for listeners")
	settings.addEventTypesTo(cmd)
	settings.addResignTo(cmd)
	for _, name := range []string{"to", "destination", "event-types"} {
		cli.CompleteFlag(cmd, name, cobra.NoFileCompletions)
	}

	cmd.RunE = cli.Verb(func(cmd *cobra.Command, args []string) error {
		service, err := serviceAt(to)
		if err != nil {
			return err
		}
		isLasting := cmd.Flags().Changed("destination")
		if isLasting && (cmd.Flags().Changed("event-types") || cmd.Flags().Changed(resignFlag)) {
			return cli.UsageErrorf("--destination has its own settings; change them with: syllecta source destination update")
		}
		var given types.SourceSettings
		if err := settings.read(t, cmd, &given); err != nil {
			return err
		}

		if t.Env("GOGC") == "" {
			debug.SetGCPercent(listenerGOGC)
		}
		return asSource(f, func(ctx context.Context, c *client.Client, id string, _ []string) error {
			l := &listener{term: t, api: c, sourceID: id, destination: destination, service: service}
			if isLasting {
				f.HintAtList("destinations", "source destination list "+args[0])
				return f.WithHint(serveLasting(ctx, l))
			}
			return f.WithHint(serveTemporary(ctx, l, given.OfDestination(), testCommand(f, args[0])))
		})(cmd, args)
	})
	return cmd
}

// serviceAt checks the value of --to.
func serviceAt(text string) (*service, error) {
	u, err := url.Parse(input.Value(text))
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Hostname() == "" {
		return nil, cli.UsageErrorf("--to must be the URL of your service, such as http://localhost:3000/webhooks")
	}
	return newService(u), nil
}

// testCommand returns the command that sends a user's own payload, up to the name of the destination.
func testCommand(f *cli.TenantFlags, source string) string {
	command := "syllecta source test " + cli.ShellWord(source)
	if f.Tenant() != "" {
		command += " --tenant " + cli.ShellWord(f.Tenant())
	}
	return command + " --file event.json --destination "
}

func serveLasting(ctx context.Context, l *listener) error {
	// The cluster refuses this request if the destination has a URL, or if listeners are not allowed.
	if _, err := l.api.Listen(ctx, l.sourceID, l.destination, types.Listening{Last: true}); err != nil {
		return err
	}
	found, err := l.api.Destination(ctx, l.sourceID, l.destination)
	if err != nil {
		return err
	}
	if err := announce(l, found); err != nil {
		return err
	}
	return l.run(ctx)
}

func serveTemporary(ctx context.Context, l *listener, settings types.DestinationSettings, testCommand string) error {
	l.destination = fsm.TemporaryPrefix + strings.ToLower(rand.Text()[:8])
	settings.CallbackURL = new(fsm.ListenerURL)
	wanted := types.NewDestination{Name: l.destination, DestinationSettings: settings}
	made, err := l.api.CreateDestination(ctx, l.sourceID, wanted)
	if err != nil {
		return err
	}
	defer removeTemporary(ctx, l)

	// The service has the signing secret by the time that the destination expires, so the new destination gets the same one.
	wanted.SigningSecret = made.SigningSecret
	l.recreate = func(ctx context.Context) error {
		_, err := l.api.CreateDestination(ctx, l.sourceID, wanted)
		if err == nil {
			l.note("the temporary destination was gone, and was added again; events of the meantime are not delivered")
		}
		if client.CodeOf(err) == "conflict" { // another request of this listener has added it
			return nil
		}
		return err
	}

	if err := announce(l, made); err != nil {
		return err
	}
	if !l.term.JSON {
		l.note("send an event of your own with: " + testCommand + l.destination)
	}
	return l.run(ctx)
}

// announce prints the destination that the listener serves.
func announce(l *listener, d *types.Destination) error {
	if !d.Enabled {
		l.note("the destination is disabled, so its events are held")
	}
	return l.term.Print(d, func() error {
		if d.SigningSecret != "" {
			if err := l.term.Say("Signing secret of deliveries: %s", d.SigningSecret); err != nil {
				return err
			}
		}
		return l.term.Say("Listening as %s, and delivering to %s. Stop with Ctrl-C.", d.Name, l.service.url.Redacted())
	})
}

func removeTemporary(ctx context.Context, l *listener) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), farewellTime)
	defer cancel()
	_, err := l.api.DeleteDestination(ctx, l.sourceID, l.destination)
	if err != nil && client.CodeOf(err) != cli.CodeNotFound {
		l.note(fmt.Sprintf("the cluster will remove %s in ten minutes, because this command could not: %v", l.destination, err))
	}
}
