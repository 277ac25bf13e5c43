package rollout

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
)

const (
	// commandTimeout bounds one command on a machine, with the upload of the package.
	commandTimeout = 30 * time.Minute
	// maxErrorBytes is how much is kept of the end of a command's standard error.
	maxErrorBytes = 1000
	// sshFailed is the exit code with which ssh reports its own errors.
	sshFailed = 255
)

// Host is a machine that the operator has named.
type Host struct {
	ID      string // of its node; "" until the operator or the survey gives one
	Login   string // the destination for ssh
	Address string // its name or IP address

	machine.Facts
	sudo     string // what a command needs before it to run as root
	password []byte // of sudo, with a line end
	outdated bool   // needs the package
	api      *client.Client
}

// session is a command that runs on a machine.
type session struct {
	host   *Host
	cmd    *exec.Cmd
	cancel context.CancelFunc
	in     io.WriteCloser
	out    *bufio.Scanner
	errors tail
}

// tail keeps the end of what is written to it.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	*t = append(*t, p...)
	*t = (*t)[max(0, len(*t)-maxErrorBytes):]
	return len(p), nil
}

// start runs a script as root, and sends it the input. A script is a constant, except for numbers. Names and secrets travel as input.
func (h *Host) start(ctx context.Context, script string, input []byte) (*session, error) {
	s := &session{host: h}
	ctx, s.cancel = context.WithTimeout(ctx, commandTimeout)
	s.cmd = exec.CommandContext(ctx, "ssh", "-T", "-o", "ConnectTimeout=20", "-o", "ServerAliveInterval=15", "-o", "RemoteCommand=none",
		"--", h.Login, h.sudo+"sh -ec "+cli.ShellWord(script))
	s.cmd.Stderr, s.cmd.WaitDelay = &s.errors, time.Second // a shared connection of ssh may keep the pipe open
	in, inErr := s.cmd.StdinPipe()
	out, outErr := s.cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, s.cmd.Start()); err != nil {
		s.cancel()
		return nil, fmt.Errorf("starting ssh: %w", err)
	}
	s.in, s.out = in, bufio.NewScanner(out)
	_, _ = io.Copy(in, io.MultiReader(bytes.NewReader(h.password), bytes.NewReader(input))) // end reports why a command has stopped reading
	return s, nil
}

// receive reads the next line of JSON. It skips what the user's login scripts print.
func (s *session) receive(reply any) error {
	for s.out.Scan() {
		if at := bytes.Index(s.out.Bytes(), []byte(`{"`)); at >= 0 && json.Unmarshal(s.out.Bytes()[at:], reply) == nil {
			return nil
		}
	}
	return cmp.Or(s.end(), fmt.Errorf("%s: the command has ended without a result", s.host.Login))
}

// end closes the command's input, and waits for it.
func (s *session) end() error {
	defer s.cancel()
	s.in.Close()
	err := s.cmd.Wait()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	said := cmp.Or(strings.TrimPrefix(strings.TrimSpace(string(s.errors)), "syllecta: "), err.Error())
	if s.cmd.ProcessState.ExitCode() == sshFailed {
		return cli.Fail(cli.ExitUnreachable, fmt.Errorf("%s: ssh has failed: %s", s.host.Login, said))
	}
	return fmt.Errorf("%s: %s", s.host.Login, said)
}

// run runs a script to its end, and reads its reply.
func (h *Host) run(ctx context.Context, script string, input []byte, reply any) error {
	s, err := h.start(ctx, script, input)
	if err != nil {
		return err
	}
	s.in.Close()
	if err := s.receive(reply); err != nil {
		return err
	}
	return s.end()
}

// logIn finds out how to become root on the machine.
func (h *Host) logIn(ctx context.Context, t *cli.Terminal) error {
	var user struct{ Is string }
	if err := h.run(ctx, loginScript, nil, &user); err != nil || user.Is == "root" {
		return err
	}
	if h.sudo = "sudo -n "; user.Is == "sudoer" {
		return nil
	}
	keyboard, isFile := t.In.(*os.File)
	if !isFile || !cli.IsTerminal(keyboard) {
		return cli.Fail(cli.ExitNotAuthorised, fmt.Errorf("%s: sudo is not allowed, or needs a password, which can be typed only at a terminal", h.Login))
	}
	password, err := askPassword(keyboard, t.Err, "Password for sudo as "+cli.Printable(h.Login)+": ")
	if err != nil {
		return fmt.Errorf("reading the password: %w", err)
	}
	h.sudo, h.password = "sudo -k -S -p '' ", []byte(password+"\n") // with -k, sudo always consumes that line
	return h.run(ctx, loginScript, nil, &user)
}

// askPassword reads in raw mode, in which Ctrl-C ends the input. A signal would not interrupt the read.
func askPassword(keyboard *os.File, screen io.Writer, prompt string) (password string, err error) {
	before, err := term.MakeRaw(int(keyboard.Fd()))
	if err != nil {
		return "", err
	}
	password, err = term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{keyboard, screen}, "").ReadPassword(prompt)
	return password, errors.Join(err, term.Restore(int(keyboard.Fd()), before))
}

var sshHostName = regexp.MustCompile(`(?m)^hostname ([\w.:-]+)$`)

// resolveAlias replaces a name that only the configuration of ssh knows by its HostName.
func (h *Host) resolveAlias(ctx context.Context) {
	config, _ := exec.CommandContext(ctx, "ssh", "-G", "--", h.Login).Output() // the login has reported what is wrong with it
	if m := sshHostName.FindSubmatch(config); m != nil && !strings.EqualFold(string(m[1]), h.Address) {
		if _, err := net.DefaultResolver.LookupHost(ctx, h.Address); err != nil {
			h.Address = string(m[1])
		}
	}
}
