#!/usr/bin/env bash
# Creates a key, signs, verifies and pays using only 'frostfed --json' and jq, then triggers four different failures.
# See "Failures" in docs/operations/reference.md.
#
# Usage: tour.sh ADDRESS DIR DIR...
#
# ADDRESS receives 0.01 BTC. Each DIR is the data directory of a running member, and the script acts as the operator
# of all of them. Use a funded test federation that has no validators and hasn't run this script before.
set -euo pipefail
payee=$1 first=$2 others=("${@:3}")

# try DIR ARGS... runs a command and stores its JSON in $out and its failure reason (or OK) in $reason.
try() {
  local dir=$1 status=0
  shift
  out=$(frostfed --json --dir "$dir" "$@" 2>/dev/null) || status=$?
  if ((status == 0)); then
    reason=OK
  else
    # A command that was killed prints nothing, but may still have taken effect.
    reason=$(jq -rn 'first(inputs.error.reason) // "REASON_OUTCOME_UNKNOWN"' <<<"$out")
  fi
}

# run DIR ARGS... is like try, but exits if the command fails.
run() {
  try "$@"
  [[ $reason == OK ]] || { echo "frostfed ${*:2}: $out" >&2; exit 1; }
}

# run_others ARGS... runs a command on every member except the first.
run_others() {
  for dir in "${others[@]}"; do run "$dir" "$@"; done
}

get() { jq -er "$1" <<<"$out"; }

# answer_others approve|reject REQUEST [FLAG] has the other operators answer a signing request until it ends.
answer_others() {
  while run "$first" sign show "$2" && [[ $(get .state) == STATE_OPEN ]]; do
    for dir in "${others[@]}"; do
      # A member won't find the request if it hasn't arrived yet, or if earlier answers have already ended it.
      try "$dir" proposal "$@"
      [[ $reason == OK || $reason == REASON_NOT_FOUND ]] || { echo "frostfed proposal $1: $out" >&2; exit 1; }
    done
  done
}

# report prints how an application should handle the last command's result.
report() {
  case $reason in
    OK) echo "done" ;;
    REASON_NOT_APPROVED) echo "refused: give up on this order" ;;
    REASON_REFERENCE_USED) echo "reference conflict: the order was signed with other content" ;;
    REASON_INSUFFICIENT_ACCESS) echo "missing permission: ask for another token" ;;
    REASON_OUTCOME_UNKNOWN) echo "timeout: retry with the request ID $(get .error.requestId)" ;;
    REASON_TIMEOUT) echo "timeout: nothing was sent, so retry" ;;
    *) echo "unexpected failure: $out" >&2; exit 1 ;;
  esac
}

# Create a key that signs at most one message for each reference.
create_key=(key create orders --suite ed25519 --double-sign-protection)
run_others "${create_key[@]}"
run "$first" "${create_key[@]}" --wait
run_others "${create_key[@]}" --wait
run "$first" key show orders
public_key=$(get .key.publicKey)

# Sign and verify. Asking for a signature also approves it, and the other operators approve the same request.
sign=(sign message --key orders)
order=("${sign[@]}" 'ship 5 crates' --reference 1 --request-id order-1)
run "$first" "${order[@]}" --no-wait
answer_others approve "$(get .name)" --yes
run "$first" "${order[@]}"
out=$(frostfed --json verify signature "$(get .result)" --suite ed25519 --public-key "$public_key" \
  --text 'ship 5 crates')
echo "signature valid: $(get .valid)"

# Pay. The payout ID makes the command safe to repeat.
pay=(payout create --id invoice-1 --to "$payee" --amount 0.01btc)
run_others "${pay[@]}"
run "$first" "${pay[@]}" --wait
echo "paid: $(get '.payout.parts[0].txid')"

# The other operators reject an order.
order=("${sign[@]}" 'ship everything' --reference 2 --request-id order-2)
run "$first" "${order[@]}" --no-wait
answer_others reject "$(get .name)"
try "$first" "${order[@]}"
report

# Reference 1 was already used for another message.
try "$first" "${sign[@]}" 'ship 50 crates' --reference 1
report

# A read-only token can't ask for signatures.
token=$(mktemp)
trap 'rm -f "$token"' EXIT
run "$first" admin token create tour --access read
get .secret >"$token"
try "$first" "${sign[@]}" 'ship 1 crate' --reference 3 --token-file "$token"
report

# No one else approves in time. The request stays open, so it can still be signed.
order=("${sign[@]}" 'ship 2 crates' --reference 4)
try "$first" "${order[@]}" --timeout 5s
report
request_id=$(get .error.requestId)
answer_others approve "$(get .error.resource)" --yes
try "$first" "${order[@]}" --request-id "$request_id"
report
