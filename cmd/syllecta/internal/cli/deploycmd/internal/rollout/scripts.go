package rollout

// These scripts run on the machines, with sh -e. Each prints its result as a line of JSON.

const loginScript = `
if [ "$(id -u)" = 0 ]; then is=root; elif sudo -k -n sh -c true 2>/dev/null; then is=sudoer; else is=user; fi
echo "{\"is\":\"$is\"}"`

const preamble = `
fail() { echo "$*" >&2; exit 1; }
[ -d /run/systemd/system ] || fail "the machine does not run systemd"`

// receivePackage takes the size of the package at the start of the input. It uses /var/lib, because /tmp may forbid running programs.
// It deletes what a power failure has left of an earlier run.
const receivePackage = preamble + `
command -v apt-get >/dev/null || fail "the package needs Debian or Ubuntu"
find /var/lib -maxdepth 1 -name "syllecta-package.??????" -mmin +30 -exec rm -r {} +
dir=$(mktemp -d /var/lib/syllecta-package.XXXXXX)
trap "rm -r $dir" EXIT
trap "exit 1" HUP PIPE TERM
deb=$dir/syllecta.deb size=%d
head -c $size >"$deb" || fail "cannot store the package in /var/lib"
[ "$(stat -c %%s "$deb")" = $size ] || fail "the package has not arrived whole"`

// surveyWithPackage lets the package's own binary survey the machine, which may have no binary yet, or one without that command.
const surveyWithPackage = receivePackage + `
name=$(dpkg-deb -f "$deb" Package) version=$(dpkg-deb -f "$deb" Version) arch=$(dpkg-deb -f "$deb" Architecture)
[ "$name" = syllecta ] || fail "the package is $name, not syllecta"
[ "$arch" = "$(dpkg --print-architecture)" ] || fail "the package is for $arch, and the machine needs $(dpkg --print-architecture)"
set -- $(dpkg-query -W -f "\${db:Status-Status} \${Version}" syllecta 2>/dev/null) "" ""
dpkg --compare-versions "$2" le "$version" || fail "the package has version $version, and the machine has the newer $2"
if [ "$1 $2" = "installed $version" ]; then outdated=false; else outdated=true; fi` + useUnpacked + survey

const useUnpacked = `
dpkg-deb -x "$deb" "$dir/files"
PATH=$dir/files/usr/bin:$PATH`

const surveyInstalled = preamble + `
command -v syllecta >/dev/null || fail "syllecta is not installed; name its package with --package"
outdated=false` + survey

const survey = `
syllecta --help | grep -q "^ *install " || fail "this needs syllecta 0.7.0 or later; name such a package with --package"
echo "{\"outdated\":$outdated}"
syllecta install --survey`

// installPackage sends the output to a file, so that a lost connection does not interrupt dpkg. If something else has interrupted dpkg,
// apt refuses to work until dpkg has run again.
const installPackage = receivePackage + `
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
dpkg --configure syllecta >/dev/null 2>&1 || true
apt-get install -y -qq --no-remove -o DPkg::Lock::Timeout=300 "$deb" >"$dir/log" 2>&1 || fail "apt-get has failed: $(tail -n 8 "$dir/log")"
echo "{\"version\":\"$(dpkg-deb -f "$deb" Version)\"}"`

const installBundle = `
syllecta install --json -`
