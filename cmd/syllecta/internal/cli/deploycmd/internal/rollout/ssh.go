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
	// commandTimeout bounds one command on a machine, with the upload of the package.
	commandTimeout = 30 * time.Minute
	// maxErrorBytes is how much is kept of the end of a command's standard error.
	maxErrorBytes = 1000
	// maxReplyBytes bounds a line of a command's output, which may have several files.
	maxReplyBytes = 32 * maxFileBytes
	// sshFailed is the exit code with which ssh reports its own errors.
	sshFailed = 255
)

// sharedLogins lets all commands of a run use one login for each machine. A login can be slow, ask for a password, or count against a
// firewall's limit.
type sharedLogins struct {
	dir   string // has the sockets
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

// close ends the logins. One that it cannot end times out by itself.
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
	cmd.WaitDelay = time.Second // a shared login may keep the pipe of the errors open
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

// tail keeps the end of what is written to it.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	*t = append(*t, p...)
	*t = (*t)[max(0, len(*t)-maxErrorBytes):]
	return len(p), nil
}

// lastLine returns the last line that was written, or else the text of an error.
func (t tail) lastLine(otherwise error) string {
	text := strings.TrimSpace(string(t))
	return cmp.Or(text[strings.LastIndex(text, "\n")+1:], otherwise.Error())
}

// start runs a script as root, and sends it the input. A script is a constant, except for numbers. Names and secrets travel as input.
func (h *Host) start(ctx context.Context, script string, input []byte) (*session, error) {
	s := &session{host: h}
	ctx, s.cancel = context.WithTimeout(ctx, commandTimeout)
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
	h.sudo = "sudo -n "
	if user.Is == "sudoer" {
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

// sshOption returns what the user's configuration of ssh says for the machine, or "". The name is in lower case.
func (h *Host) sshOption(ctx context.Context, name string) string {
	config, _ := exec.CommandContext(ctx, "ssh", "-G", "--", h.Login).Output() // the login reports what is wrong with the configuration
	for line := range strings.Lines(string(config)) {
		if value, found := strings.CutPrefix(line, name+" "); found {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// resolveAlias replaces a name that only the configuration of ssh knows by its HostName.
func (h *Host) resolveAlias(ctx context.Context) {
	name := h.sshOption(ctx, "hostname")
	if !clusterfile.IsHost(name) || strings.EqualFold(name, h.Address) {
		return
	}
	if _, err := net.DefaultResolver.LookupHost(ctx, h.Address); err != nil {
		h.Address = name
	}
}
