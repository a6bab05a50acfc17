// Client for the API of the node serving this page. It speaks Connect's JSON protocol over fetch.

const MEMBER = 'frostfed.v1.MemberService/';
const FUNDS = 'frostfed.v1.FundsService/';
const ADMIN = 'frostfed.v1.AdminService/';

/** In ascending order: each level includes the ones before it. */
const ACCESS_LEVELS = ['ACCESS_LEVEL_READ', 'ACCESS_LEVEL_PROPOSE', 'ACCESS_LEVEL_APPROVE', 'ACCESS_LEVEL_ADMIN'];

const TIMEOUT_SECONDS = 20;
const LOG_OUT_SECONDS = 5;

/** The maximum number of items a List method returns per call. */
const MAX_PAGE_SIZE = 500;

// Each message in a stream is prefixed with a flags byte and a four-byte length.
const PREFIX_SIZE = 5;
const END_OF_STREAM = 2; // flag bit

function headers(type, token = sessionStorage.getItem('token')) {
  const fields = { 'Content-Type': type, 'Connect-Protocol-Version': '1' };
  if (token) fields.Authorization = `Bearer ${token}`;
  return fields;
}

/** Removes the words that only a programmer would understand from one of the node's errors. */
export const plain = text => text
  .replace(/^(keys|chain|wallet|treasury|bonds|pool|membership|invalid argument): /, '')
  .replace(/malformed operation( or motion)?: /, '')
  .replace(/malformed operation( or motion)?/, 'the request is invalid')
  .replaceAll('context deadline exceeded', 'the node ran out of time')
  .replaceAll('context canceled', 'the call was interrupted');

/** An API error. code is undefined if the node didn't respond, and reason comes from the ErrorInfo detail. */
export class CallError extends Error {
  constructor(status) {
    const info = status?.details?.find(d => d.type === 'frostfed.v1.ErrorInfo')?.debug ?? {};
    super(plain(status?.message ?? '') || 'the node didn’t respond');
    this.code = status?.code;
    this.reason = info.reason;
    this.hint = info.reason === 'REASON_TIMEOUT' ? 'try again' : info.hint; // the operator can't set a timeout
  }
}

/** Whether an error is the node's own statement that a call had no effect. This matches Go's client.OutcomeUnknown. */
const isRefusal = e => Boolean(e.reason) && !['REASON_OUTCOME_UNKNOWN', 'REASON_INTERNAL'].includes(e.reason);

/** Matches the methods that only read. Any other method counts as a change. */
const READS = /^(Get|List|Check|Parse)[A-Z]/;

/** A promise for each change that this page has sent, which resolves to whether it may have taken effect. */
const changes = [];

/**
 * Returns a function that reports whether any change sent from now on may have taken effect. It first waits for the
 * calls that are still running.
 */
export function watchChanges() {
  const start = changes.length;
  return async () => (await Promise.all(changes.slice(start))).includes(true);
}

/** A 401 that didn't come from the node. A proxy's password and our token would need the same header. */
export class ProxyLoginError extends CallError {
  constructor() {
    super({ code: 'unauthenticated', message: 'a proxy in front of the node answered with HTTP status 401' });
  }
}

/** Calls a method with the session's token, or without one if token is null. */
async function post(path, message, seconds, token) {
  let response;
  let answer;
  try {
    response = await fetch(path, {
      method: 'POST',
      headers: { ...headers('application/json', token), 'Connect-Timeout-Ms': seconds * 1000 },
      body: JSON.stringify(message),
      // Wait longer than the node does, because its timeout error is more informative.
      signal: AbortSignal.timeout((seconds + 2) * 1000),
    });
    answer = await response.json();
  } catch {
    if (response?.status !== 401) throw new CallError();
  }

  if (response.status === 401 && answer?.code !== 'unauthenticated') throw new ProxyLoginError();
  if (!response.ok) throw new CallError(answer);
  return answer;
}

function service(prefix) {
  /** Calls a method. Throws a CallError on failure. */
  function call(method, message = {}, seconds = TIMEOUT_SECONDS) {
    const answer = post(prefix + method, message, seconds);
    if (!READS.test(method) && !message.previewOnly) changes.push(answer.then(() => true, e => !isRefusal(e)));
    return answer;
  }

  /** Fetches the pages of a List method and returns the items in the given field, up to a limit. */
  async function listAll(method, field, message = {}, limit = Infinity) {
    const all = [];
    let pageToken = '';
    do {
      const page = await call(method, { ...message, pageSize: Math.min(MAX_PAGE_SIZE, limit - all.length), pageToken });
      all.push(...(page[field] ?? []));
      pageToken = page.nextPageToken;
    } while (pageToken && all.length < limit);
    return all;
  }

  return { call, listAll };
}

export const { call, listAll } = service(MEMBER);
export const fundsService = service(FUNDS);

/**
 * Redeems the secret in the URL for a token, and keeps the tab's earlier session if that fails. The secret is removed
 * first to keep it out of the browser history.
 */
export async function logIn() {
  const secret = new URLSearchParams(location.hash.slice(1)).get('t');
  if (!secret) return;
  history.replaceState(null, '', location.pathname);

  const { token, session } = await post(ADMIN + 'RedeemSession', { secret }, TIMEOUT_SECONDS, null);
  sessionStorage.setItem('token', token);
  sessionStorage.setItem('accessLevel', session.accessLevel);
  sessionStorage.setItem('session', session.name);
}

/**
 * Ends the session on the node and forgets its token. The token is forgotten even if the call fails, because the
 * operator may be about to leave this browser. Returns the session's name and whether the node confirmed the logout.
 */
export async function logOut() {
  const session = sessionStorage.getItem('session');
  const ending = post(ADMIN + 'EndSession', {}, LOG_OUT_SECONDS); // reads the token before it returns
  sessionStorage.clear();
  try {
    await ending;
    return { session, isConfirmed: true };
  } catch (e) {
    return { session, isConfirmed: e.reason === 'REASON_BAD_TOKEN' }; // the session had already ended
  }
}

/** Reports whether the session has at least this access level. This only hides buttons; the node enforces access. */
export const may = level =>
  ACCESS_LEVELS.indexOf(sessionStorage.getItem('accessLevel')) >= ACCESS_LEVELS.indexOf(level);

/** Whether this session created a proposal with CreateProposal. The node puts its name in the request ID. */
export const isFromSession = p => p.requestId.startsWith(`token/${sessionStorage.getItem('session')}/`);

function concat(first, second) {
  const joined = new Uint8Array(first.length + second.length);
  joined.set(first);
  joined.set(second, first.length);
  return joined;
}

/** Yields the node's events until the stream ends. */
export async function* events() {
  const body = new Uint8Array([0, 0, 0, 0, 2, ...new TextEncoder().encode('{}')]); // prefixed empty request
  const response = await fetch(MEMBER + 'StreamEvents', {
    method: 'POST',
    headers: headers('application/connect+json'),
    body,
  });
  if (!response.ok) throw new CallError(await response.json());

  const reader = response.body.getReader();
  const utf8 = new TextDecoder();
  let rest = new Uint8Array();
  for (;;) {
    const { value, done } = await reader.read();
    if (done) return;
    rest = concat(rest, value);

    // A chunk can contain several messages, and can end partway through one.
    while (rest.length >= PREFIX_SIZE) {
      const end = PREFIX_SIZE + new DataView(rest.buffer, rest.byteOffset).getUint32(1);
      if (rest.length < end) break;

      const message = JSON.parse(utf8.decode(rest.subarray(PREFIX_SIZE, end)));
      const isLast = rest[0] & END_OF_STREAM;
      if (isLast && message.error) throw new CallError(message.error);
      if (isLast) return;
      yield message;
      rest = rest.subarray(end);
    }
  }
}

/** Returns an idempotency key. We can't use crypto.randomUUID, because it requires a secure context. */
export const newRequestId = () =>
  Array.from(crypto.getRandomValues(new BigUint64Array(2)), n => n.toString(36)).join('');
