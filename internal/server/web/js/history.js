// Fetches a miner's payment history. Unlike the pool's files it isn't signed, so only its format can be checked.
import { MAX_MONEY, readBody } from './poolfiles.js';

const TIMEOUT_MS = 10_000;
const MAX_SIZE = 16 << 10; // in bytes
const MAX_PAYMENTS = 20;
const MAX_UINT32 = 2 ** 32 - 1; // limits heights and block times

/** Returns a whole number that's at most max. The server sends amounts as strings. */
function whole(value, max) {
  const isDigits = ['string', 'number'].includes(typeof value) && /^\d+$/.test(value);
  if (!isDigits || Number(value) > max) throw new Error('invalid number');
  return Number(value);
}

function readPayment({ amountSat, txid, height, time, fallback }) {
  if (typeof txid !== 'string' || !/^[0-9a-f]{64}$/.test(txid)) throw new Error('invalid txid');
  return {
    amount: whole(amountSat, MAX_MONEY),
    txid,
    height: whole(height, MAX_UINT32),
    time: whole(time, MAX_UINT32),
    isFallback: fallback === true,
  };
}

function readHistory({ status, height, time, startHeight, inFlightSat, payments }) {
  if (!['ok', 'unknown_miner'].includes(status)) throw new Error('unknown status');
  if (payments.length > MAX_PAYMENTS) throw new Error('too many payments');
  return {
    status,
    height: whole(height, MAX_UINT32),
    time: whole(time, MAX_UINT32),
    startHeight: whole(startHeight, MAX_UINT32),
    inFlight: whole(inFlightSat, MAX_MONEY),
    payments: payments.map(readPayment),
  };
}

/**
 * Returns the server's history for an address, and never throws. If status is 'ok' or 'unknown_miner', the result also
 * has height, time, startHeight, inFlight and payments. Otherwise, status is 'absent' after HTTP status 404, which
 * usually means that the server doesn't keep a history, 'no_history' if it says that it has none right now, or
 * 'unavailable' if it didn't send a valid one before the timeout or the signal.
 */
export async function fetchHistory(address, signal) {
  try {
    const response = await fetch('history/' + address, {
      cache: 'no-store',
      signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]),
    });
    if (response.status === 404) return { status: 'absent' };

    const data = await readBody(response, MAX_SIZE);
    if (data.length > MAX_SIZE) return { status: 'unavailable' };

    const body = JSON.parse(new TextDecoder().decode(data));
    if (response.ok) return readHistory(body);
    return { status: body.status === 'no_history' ? 'no_history' : 'unavailable' };
  } catch {
    return { status: 'unavailable' };
  }
}
