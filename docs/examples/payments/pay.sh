#!/usr/bin/env bash
# Handles a click on "Pay" with curl and jq, and prints the payment's id.
# It follows the three rules in docs/idempotency/http-api.md. Read them before you copy this file, or run `syllecta manual http-api`.
#
#   ./pay.sh order-1 900                  reconciles, with a lease of 900 seconds
#   ./pay.sh order-1 900 --at-most-once   needs no lookup, and blocks the key after a crash or an unknown outcome
#
# If any caller in the scope reconciles, the lease of every caller must cover the lookup, the charge and the provider's search lag.
# So do not share the scope with the recipes of the client libraries, whose leases are shorter.
#
# You provide two programs that call your payment provider:
#
#   ./charge ORDER    prints the id of a payment that has succeeded, or "declined".
#                     It must send only one request, and fail in every other case, after 30 seconds at the latest.
#   ./look-up ORDER   is needed only to reconcile. It prints the id of a payment that has succeeded, or "none".
#                     It must fail if the search fails, or finds only a payment that is still pending.
#
# After a decline, the next click can try another card at once. After any other failure, it must wait for the lease to expire.
set -euo pipefail
fail() { echo "$1" >&2; exit 1; }

order=${1:?the order is missing}
lease_seconds=${2:-}
[[ $lease_seconds =~ ^[1-9][0-9]{0,4}$ ]] || fail "the lease must be a whole number of seconds, from 1 to 86400"
case ${3:-} in
  "") protection=reconcile ;;
  --at-most-once) protection=atMostOnce ;;
  *) fail "the third argument must be --at-most-once, or absent" ;;
esac
owner=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')   # new for each click

# call METHOD PATH FIELD… prints the response to a request about the order. It retries at each node, to outlast an election.
# If it fails, it returns 1 if the request has changed nothing, and 2 if it may have been applied.
call() {
  local body response failure=1
  body=$(jq -n --arg scope charge-order --arg key "$order" "${@:3}" '$ARGS.named')
  for _ in {1..15}; do
    for server in ${SYLLECTA_SERVER//,/ }; do
      response=$(curl -sS -L --max-time 5 -X "$1" "$server$2" -H "Authorization: Bearer $SYLLECTA_API_KEY" \
        -d "$body" -w '%{http_code}') || response="no response"
      case $response in
        *200) echo "${response%200}"; return ;;
        *'"code":"usage_limit_exceeded"'*) break 2 ;;
        *429) ;;
        *4??) break 2 ;;
        *) failure=2 ;;
      esac
    done
    sleep 1
  done
  echo "$1 $2: $response" >&2
  return $failure
}
claim_has() { [ "$(jq "$1" <<<"$claim")" = true ]; }

# undo_claim frees a lock whose grant was lost. A stalled leader may apply the claim after the first release.
undo_claim() {
  call POST /v1/record/release --arg owner "$owner" >/dev/null || true
  sleep 3
  call POST /v1/record/release --arg owner "$owner" >/dev/null
}

claim=$(call POST /v1/record --arg owner "$owner" --argjson $protection true \
  --argjson lockMs $((lease_seconds * 1000)) --argjson ttlSeconds 2592000) || {
  if [ $? = 2 ]; then undo_claim; fi
  fail "the claim has failed"
}
if claim_has .cached; then
  claim_has '.record.status == 200' || fail "the saved result is a failure"
  jq -r .record.body <<<"$claim"
  exit
fi
claim_has .locked || fail "another click holds the lock, or its payment may still succeed; try again later"
claim_has .atMostOnce || fail "the cluster did not confirm atMostOnce; upgrade all nodes"
token=$(jq -r .token <<<"$claim")

# If the lookup or the charge fails, the script ends and keeps the lock.
payment=none
if ! claim_has '.takeover == false'; then
  [ $protection = reconcile ] || fail "an earlier click may have paid"
  payment=$(./look-up "$order")
fi
if [ "$payment" = none ]; then
  # Retries or a slow lookup may have used up the lease. The renewal restarts it, and fails if another click has taken over.
  call POST /v1/record/renew --arg token "$token" >/dev/null
  payment=$(./charge "$order")
fi
if [ "$payment" = declined ]; then
  call POST /v1/record/release --arg token "$token" >/dev/null
  fail "the card was declined"
fi
[ -n "$payment" ] || fail "the outcome is unknown"
call PUT /v1/record --arg token "$token" --arg body "$payment" >/dev/null
echo "$payment"
