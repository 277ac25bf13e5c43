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
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
)

const (
	// commandTimeout bounds one command on a machine, including the upload of the package to install.
	commandTimeout = 30 * time.Minute
	// maxErrorBytes is how many of the last bytes of a command's standard error are kept.
	maxErrorBytes = 1000
	// maxReplyBytes bounds one line of a command's output. A line may contain the contents of several files.
	maxReplyBytes = 32 * maxFileBytes
	// sshFailed is the exit code with which ssh reports its own errors.
	sshFailed = 255
)

// sharedLogins lets all commands of a run use one login for each machine. A login can be slow, ask for a password, or count against a
// firewall's limit.
type sharedLogins struct {
	dir   string // has the control sockets of ssh
	hosts []*Host
}

// share gives a machine a shared login, unless the user's configuration of ssh shares logins already.
func (l *sharedLogins) share(ctx context.Context, h *Host) {
	if h.sshOption(ctx, "controlpath") != "" {
		return
	}
	if l.dir == "" {
		dir, err := os.MkdirTemp("/tmp", "syllecta-ssh-") // the TMPDIR of macOS is too long for the path of a socket
		if err != nil {
			return // each command then logs in by itself
		}
		l.dir = dir
	}
	socket := filepath.Join(l.dir, strconv.Itoa(len(l.hosts)))
	h.sshOptions = []string{"-o", "ControlMaster=auto", "-o", "ControlPersist=60", "-o", "ControlPath=" + socket}
	l.hosts = append(l.hosts, h)
}

// close ends the logins. It ignores failures, because an idle login times out by itself.
func (l *sharedLogins) close() {
	for _, h := range l.hosts {
		_ = exec.Command("ssh", slices.Concat(h.sshOptions, []string{"-O", "exit", "--", h.Login})...).Run()
	}
	_ = os.RemoveAll(l.dir)
}

// command returns the process of ssh that runs a command line on the machine.
func (h *Host) command(ctx context.Context, line string) *exec.Cmd {
	options := []string{"-T", "-o", "ConnectTimeout=20", "-o", "ServerAliveInterval=15", "-o", "RemoteCommand=none"}
	cmd := exec.CommandContext(ctx, "ssh", slices.Concat(options, h.sshOptions, []string{"--", h.Login, line})...)
	cmd.WaitDelay = time.Second // a shared login may keep the pipe of standard error open
	return cmd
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

// tail is a writer that keeps the last maxErrorBytes.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	*t = append(*t, p...)
	*t = (*t)[max(0, len(*t)-maxErrorBytes):]
	return len(p), nil
}

// lastLine returns the last line that was written. If there is none, it returns the text of the error in the parameter
// `otherwise`.
func (t tail) lastLine(otherwise error) string {
	text := strings.TrimSpace(string(t))
	return cmp.Or(text[strings.LastIndex(text, "\n")+1:], otherwise.Error())
}

// start runs a script as root, and sends it the input. A shell interprets the script, so callers may insert only numbers
// into its text. They must send names and secrets as input. The script may take commandTimeout.
func (h *Host) start(ctx context.Context, script string, input []byte) (*session, error) {
	if err := h.checkLock(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	return h.open(ctx, cancel, script, input)
}

// open is like start, but the script may run until ctx ends. The session calls cancel when it has ended.
func (h *Host) open(ctx context.Context, cancel context.CancelFunc, script string, input []byte) (*session, error) {
	s := &session{host: h, cancel: cancel}
	s.cmd = h.command(ctx, h.sudo+"sh -ec "+cli.ShellWord(script))
	s.cmd.Stderr = &s.errors
	in, inErr := s.cmd.StdinPipe()
	out, outErr := s.cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, s.cmd.Start()); err != nil {
		s.cancel()
		return nil, fmt.Errorf("starting ssh: %w", err)
	}
	s.in = in
	s.out = bufio.NewScanner(out)
	s.out.Buffer(nil, maxReplyBytes)

	// A write fails if the command has stopped reading, and session.end then reports why.
	_, _ = io.Copy(in, io.MultiReader(bytes.NewReader(h.password), bytes.NewReader(input)))
	return s, nil
}

// receive decodes the next line of JSON into reply. It skips other output, such as that of the user's login scripts.
func (s *session) receive(reply any) error {
	for s.out.Scan() {
		line := s.out.Bytes()
		if at := bytes.Index(line, []byte(`{"`)); at >= 0 && json.Unmarshal(line[at:], reply) == nil {
			return nil
		}
	}
	return cmp.Or(s.end(), fmt.Errorf("%s: the remote command exited without a result", s.host.Login))
}

// end closes the command's input, and waits for it.
func (s *session) end() error {
	defer s.cancel()
	s.in.Close()
	err := s.cmd.Wait()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}

	stderr := strings.TrimSpace(string(s.errors))
	reason := cmp.Or(strings.TrimPrefix(stderr, "syllecta: "), err.Error())
	if s.cmd.ProcessState.ExitCode() == sshFailed {
		return cli.Fail(cli.ExitUnreachable, fmt.Errorf("%s: ssh failed: %s", s.host.Login, reason))
	}
	return fmt.Errorf("%s: %s", s.host.Login, reason)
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
	h.sudo = "sudo -n "
	if user.Is == "sudoer" {
		return nil
	}

	keyboard, isFile := t.In.(*os.File)
	if !isFile || !cli.IsTerminal(keyboard) {
		return cli.Fail(cli.ExitNotAuthorised,
			fmt.Errorf("%s: sudo is not allowed, or needs a password, which requires a terminal; "+
				"use passwordless sudo, or run this command in a terminal", h.Login))
	}
	password, err := askPassword(keyboard, t.Err, "Password for sudo as "+cli.Printable(h.Login)+": ")
	if err != nil {
		return fmt.Errorf("reading the password: %w", err)
	}
	// The password is sent on standard input, ahead of the script's own input. With -k, sudo reads it every time instead of
	// using cached credentials, so the password never reaches the script.
	h.sudo = "sudo -k -S -p '' "
	h.password = []byte(password + "\n")
	return h.run(ctx, loginScript, nil, &user)
}

// askPassword reads a password with the terminal in raw mode, in which Ctrl-C ends the input. In normal mode, Ctrl-C would
// raise a signal, which does not interrupt the read.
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

// sshOption returns the value of an option in the user's ssh configuration for the machine, or "". name must be in lower
// case.
func (h *Host) sshOption(ctx context.Context, name string) string {
	// Ignore the error: if the configuration is invalid, the login itself reports that.
	config, _ := exec.CommandContext(ctx, "ssh", "-G", "--", h.Login).Output()
	for line := range strings.Lines(string(config)) {
		if value, found := strings.CutPrefix(line, name+" "); found {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// resolveAlias replaces h.Address by the HostName in the user's ssh configuration, if the address is an alias that does not
// resolve.
func (h *Host) resolveAlias(ctx context.Context) {
	name := h.sshOption(ctx, "hostname")
	if !clusterfile.IsHost(name) || strings.EqualFold(name, h.Address) {
		return
	}
	if _, err := net.DefaultResolver.LookupHost(ctx, h.Address); err != nil {
		h.Address = name
	}
}
