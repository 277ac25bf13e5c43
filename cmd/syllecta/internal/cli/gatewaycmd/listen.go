package gatewaycmd

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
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

// temporaryTimeout is how long a temporary destination waits for a response, so that a handler can stop at a breakpoint.
const temporaryTimeout = 5 * time.Minute

// listenerGOGC makes the collector run less often. A listener keeps almost nothing, so its heap stays small anyway.
const listenerGOGC = 400

func newListen(t *cli.Terminal) *cobra.Command {
	var to, destination string
	var settings sourceFlags
	cmd := &cobra.Command{
		Use:   "listen SOURCE",
		Short: "Forward a source's events to a local or private URL",
		Long: `Forward a source's events to a URL that the cluster cannot reach, such as a service on your laptop
or behind a firewall. The command fetches each delivery attempt from the cluster, sends it to the
--to URL, and reports the response back. It makes only outgoing connections, and runs until you
press Ctrl-C. If the cluster is electing a leader, the command waits, even when it starts.

The callback_allow_listeners setting must be enabled on the cluster. An API key needs the
webhooks:listen permission, or webhooks:write if you use --destination.

By default, the command creates a temporary destination, which receives a copy of each new webhook
and does not affect other destinations. The destination and its events are removed when the command
exits, or after ten minutes without a listener. Its signing secret stays the same as long as you use
the same credential and source. Its timeout is five minutes, so you can pause at a breakpoint.

If the source was created with --raw, deliveries also carry the provider's original signature. The
printed signing secret does not verify that signature. To re-sign deliveries in the provider's
format with your own secret, use --resign-secret-file.

With --destination, the command serves a permanent destination that was configured with
"--callback-url listener". If several listeners are connected, each attempt goes to one of them. If
none is connected, attempts fail as if the connection had been refused.`,
		Example: `  syllecta listen stripe --tenant shop --to http://localhost:3000/webhooks
  syllecta listen stripe --tenant shop --to http://localhost:3000/webhooks --resign-secret-file dev-secret
  syllecta listen stripe --api-key-file key --destination billing --to http://localhost:3000/webhooks --json`,
		Args: cobra.ExactArgs(1),
	}
	f := cli.NewTenantFlags(t)
	f.HintAtList("sources", "source list")
	f.AddTo(cmd, cli.OneTenantUsage)
	cli.Unattended(cmd)
	cmd.ValidArgsFunction = cli.CompleteFirst(completeSources(f))
	cmd.Flags().StringVar(&to, "to", "", "`url` of the service to forward events to (required)")
	cmd.Flags().StringVar(&destination, "destination", "",
		"serve the permanent destination with this `name`, whose callback URL must be \"listener\"")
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
			return cli.UsageErrorf("--destination has its own settings; change them with: %s",
				f.WithTenant("syllecta source destination update "+cli.ShellWord(args[0])+" "+cli.ShellWord(destination)))
		}
		var given types.SourceSettings
		if err := settings.read(t, cmd, &given); err != nil {
			return err
		}

		if t.Env("GOGC") == "" {
			debug.SetGCPercent(listenerGOGC)
		}
		return f.ForTenant(func(ctx context.Context, c *client.Client, _ []string) error {
			ctx, stop := untilHangup(ctx)
			defer stop()
			l := &listener{term: t, api: c, destination: destination, service: service}
			l.quotedSource = cli.ShellWord(args[0])
			l.withTenant = f.WithTenant
			l.probe = func(ctx context.Context) nodeState { return probeNodes(ctx, f) }
			l.patience = lostLeaderPatience
			err := l.duringStart(ctx, func() (err error) {
				l.sourceID, err = sourceID(ctx, f, c, args[0])
				return err
			})
			if err != nil {
				return f.WithHint(err)
			}

			if isLasting {
				f.HintAtList("destinations", "source destination list "+args[0])
				return f.WithHint(serveLasting(ctx, l))
			}
			secret, err := stableSigningSecret(f, l.sourceID)
			if err != nil {
				return err
			}
			return f.WithHint(serveTemporary(ctx, l, given.OfDestination(), secret))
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

// untilHangup returns a context that also ends when the terminal is closed, unless SIGHUP is ignored, as under nohup.
//
// Until stop is called, neither a second SIGHUP nor a write to a closed pipe kills the process, so it can remove its destination.
func untilHangup(ctx context.Context) (_ context.Context, stop func()) {
	// A closed socket raises SIGPIPE as well, so the signal is only caught. The failed write reports the error.
	brokenPipes := make(chan os.Signal, 1)
	signal.Notify(brokenPipes, syscall.SIGPIPE)
	stopHangups := func() {}
	if !signal.Ignored(syscall.SIGHUP) {
		ctx, stopHangups = signal.NotifyContext(ctx, syscall.SIGHUP)
	}
	return ctx, func() {
		stopHangups()
		signal.Stop(brokenPipes)
	}
}

func serveLasting(ctx context.Context, l *listener) error {
	var first *types.NextAttempt
	var found *types.Destination
	err := l.duringStart(ctx, func() (err error) {
		// The cluster refuses this request if the destination has a URL, or if listeners are not allowed.
		if first, err = l.api.Listen(ctx, l.sourceID, l.destination, types.Listening{Last: true}); err != nil {
			return err
		}
		found, err = l.api.Destination(ctx, l.sourceID, l.destination)
		return err
	})
	if err != nil {
		return err
	}
	if err := announce(l, found); err != nil {
		return err
	}
	l.noteSharing(first.SharedWith)
	l.noteWaiting(found.Delivery.Queued)
	l.told.countedAt = time.Now() // no worker runs yet
	return l.run(ctx)
}

func serveTemporary(ctx context.Context, l *listener, settings types.DestinationSettings, signingSecret string) error {
	var source *types.Source
	err := l.duringStart(ctx, func() (err error) {
		source, err = l.api.Source(ctx, l.sourceID, types.SourceQuery{})
		return err
	})
	if err != nil {
		return err
	}

	l.destination = fsm.TemporaryPrefix + strings.ToLower(rand.Text()[:8])
	settings.CallbackURL = new(fsm.ListenerURL)
	settings.TimeoutSeconds = new(int64(temporaryTimeout / time.Second))
	wanted := types.NewDestination{Name: l.destination, SigningSecret: signingSecret, DestinationSettings: settings}
	made, err := createTemporary(ctx, l, wanted)
	if mayExist := err == nil || ctx.Err() != nil; mayExist {
		defer removeTemporary(ctx, l)
	}
	if err != nil {
		return err
	}

	l.recreate = func(ctx context.Context) error {
		_, err := l.api.CreateDestination(ctx, l.sourceID, wanted)
		if err == nil {
			l.note("the temporary destination had been removed, and was recreated; events that arrived in between will not be delivered")
		}
		if client.CodeOf(err) == "conflict" { // another request of this listener has added it
			return nil
		}
		return err
	}

	if err := announce(l, made); err != nil {
		return err
	}
	l.signatureAdvice = signatureAdvice(source, made.Resigns)
	if source.Raw {
		for _, line := range l.signatureAdvice {
			l.note(line)
		}
	}
	if !l.term.JSON {
		l.note("send a test event with: " + l.withTenant("syllecta source test "+l.quotedSource) +
			" --file event.json --destination " + l.destination)
	}
	return l.run(ctx)
}

// createTemporary creates the destination of a starting listener.
func createTemporary(ctx context.Context, l *listener, wanted types.NewDestination) (made *types.Destination, err error) {
	isRetry := false
	err = l.duringStart(ctx, func() (err error) {
		// The old leader may have created the destination without responding. Its name is random, so it is this listener's.
		if isRetry {
			_, err := l.api.DeleteDestination(ctx, l.sourceID, wanted.Name)
			if err != nil && client.CodeOf(err) != cli.CodeNotFound {
				return err
			}
		}
		isRetry = true
		made, err = l.api.CreateDestination(ctx, l.sourceID, wanted)
		return err
	})
	return made, err
}

// announce prints the destination that the listener serves.
func announce(l *listener, d *types.Destination) error {
	if !d.Enabled {
		l.note("the destination is disabled, so its events are held")
	}
	warnOfResignSecret(l.term, d.ResignWarning)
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
