# shellcheck shell=bash
# The functions with which .ci/quick chooses its checks. They run in the root of the checkout.

# rows prints the rows of .ci/paths.
rows() { grep -vE '^(#|$)' .ci/paths; }

# matches TEXT PATTERNS reports whether one of the patterns, which spaces separate, matches the text.
matches() {
  local pattern patterns
  read -ra patterns <<<"$2"
  for pattern in "${patterns[@]}"; do
    # shellcheck disable=SC2053 # it is a pattern
    [[ $1 != $pattern ]] || return 0
  done
  return 1
}

# row_of PATH prints the short checks and the stages of a path, with a | between them.
row_of() {
  local patterns covering
  while IFS='|' read -r patterns covering; do
    if matches "$1" "$patterns"; then
      echo "$covering"
      return
    fi
  done < <(rows)
  echo "no row of .ci/paths has $1, so that path selects everything" >&2
  echo '* | *'
}

# stages_matching PATTERNS prints those stages, in the order of .ci/run.
stages_matching() {
  local stage
  for stage in $(.ci/run --list | cut -d' ' -f1); do
    ! matches "$stage" "$1" || echo "$stage"
  done
}

# remaining_stages PATTERNS prints the command that runs the required ones of those stages.
remaining_stages() {
  stages_matching "$1" | grep -v '^long-' | xargs echo .ci/run
  echo 'The long stages run nightly and before a release, so you need not run them.'
}

# nearest PATH GLOB prints the nearest directory above a path that has a file like GLOB. It prints a dot if there is none.
nearest() {
  local dir
  dir=$(dirname "$1")
  while [ "$dir" != . ] && ! compgen -G "$dir/$2" >/dev/null; do dir=$(dirname "$dir"); done
  echo "$dir"
}

# package_of PATH prints the directory of the Go package that holds a file, such as a template or a golden file.
package_of() { nearest "${1/\/testdata\/*//testdata}" '*.go'; }

# parses FILE checks the syntax of a script, or of a file of data. The linters leave the older files out, but this check does not.
parses() {
  local parser
  case $1 in
    */testdata/*) return ;; # a test may need a broken file
    *.py) parser=(python3 -c 'import ast, sys; ast.parse(open(sys.argv[1], "rb").read(), sys.argv[1])') ;;
    */tsconfig*.json) return ;; # it may have comments
    *.json) parser=(python3 -c 'import json, sys; json.load(open(sys.argv[1], "rb"))') ;;
    *.js | *.mjs | *.cjs) parser=(node --check) ;;
    *.php) parser=(php -l) ;;
    *.rb | Vagrantfile) parser=(ruby -c) ;;
    *.sh) parser=(bash -n) ;;
    *)
      head -n 1 "$1" | grep -aqE '^#!.*[/ ](ba)?sh( |$)' || return 0
      parser=(bash -n)
      ;;
  esac
  if command -v "${parser[0]}" >/dev/null; then
    "${parser[@]}" "$1"
  else
    echo "NOT CHECKED: the syntax of $1, because ${parser[0]} is not installed"
  fi
}
