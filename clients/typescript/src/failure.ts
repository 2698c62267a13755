// Classifies failures: whether the request may have run, and whether a retry can help.

import { ConnectionError, RequestError } from "./errors.ts";

/** Internal facts about an error, which programs do not need. */
export interface Facts {
  /** The request never left this process. */
  isUnsent?: boolean;
  /** A retry cannot help. */
  isLasting?: boolean;
  /** The response timed out. */
  isSilence?: boolean;
  /** The error response came from an agent and not from a proxy. */
  isAgents?: boolean;
  /** For a transaction with status 500 or above: the agent itself reports that this attempt was not committed. */
  isNotRun?: boolean;
  /** The agent looked up the transaction's key, ran its statements, and they failed. */
  isVerdict?: boolean;
}

const known = new WeakMap<object, Facts>();

export function factsOf(error: unknown): Facts {
  return known.get(error as object) ?? {};
}

export function noAnswer(message: string, facts: Facts = {}, cause?: unknown): ConnectionError {
  const error = new ConnectionError(message, cause === undefined ? undefined : { cause });
  known.set(error, facts);
  return error;
}

export function mayPass(error: unknown): error is Error {
  return error instanceof ConnectionError || (error instanceof RequestError && error.isTemporary);
}

/** Whether retrying the same agent would only waste time. */
export function isHopeless(error: unknown): boolean {
  const { isLasting = false, isSilence = false } = factsOf(error);
  return isLasting || isSilence;
}

/** Whether this runs in a browser, where `fetch` does not report why it failed and connections are scarce. */
export const isInBrowser: boolean = !("Deno" in globalThis) && globalThis.location !== undefined &&
  (globalThis as { process?: { versions?: { node?: string } } }).process?.versions?.node === undefined;

const trust = "Pass its CA certificate: NODE_EXTRA_CA_CERTS=ca_cert.pem for Node, --cert ca_cert.pem for Deno";

/** Permanent failures that occur before a request is sent, by Node's error codes and Deno's messages. */
const mistakes: [RegExp, advice: string][] = [
  [/ERR_TLS_CERT_ALTNAME_INVALID|invalid peer certificate: .*(NotValidForName|not valid for name)/, "Use a name that its certificate has"],
  [/CERT_HAS_EXPIRED|CERT_NOT_YET_VALID|invalid peer certificate: .*([Ee]xpired|not valid yet)/, "Renew its certificate, or set the clock"],
  [/UNABLE_TO_VERIFY_LEAF_SIGNATURE|UNABLE_TO_GET_ISSUER_CERT|SELF_SIGNED_CERT|invalid peer certificate/, trust],
  [
    /ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)|\(Connect\): received corrupt message/,
    "That port does not speak HTTPS: use http://",
  ],
  [/^ ?bad port$|Requests to port \d+ are blocked/, "fetch refuses this port: give the agent another one"],
  [/Requires net access/, "Start Deno with --allow-net"],
];

/** The error for a failed `fetch`. The request counts as possibly sent unless it certainly was not. */
export function unreached(place: string, url: URL, error: unknown): ConnectionError {
  const cause = ((error as Error | undefined)?.cause ?? error ?? {}) as SystemError;
  const said = `${cause.code ?? ""} ${describe(error)}`;
  const advice = mistakes.find(([pattern]) => pattern.test(said))?.[1];
  const message = `${place}: no answer from the agent (${describe(error)})`;
  if (advice !== undefined) return noAnswer(`${message}. ${advice}`, { isUnsent: true, isLasting: true }, error);
  const isForeign = isInBrowser && location.origin !== url.origin;
  const setting = isForeign
    ? "does its api.allowed_origins (to write: api.writing_origins) name this page's origin"
    : "is this its api.bind_addr";
  const isUnsent = (cause.errors ?? [cause]).every(isOfConnecting) || said.includes("client error (Connect)");
  return noAnswer(`${message}. Is it running, and ${setting}?`, { isUnsent, isSilence: cause.code === "UND_ERR_HEADERS_TIMEOUT" }, error);
}

interface SystemError {
  code?: string;
  syscall?: string;
  /** Set for a host with several addresses. */
  errors?: SystemError[];
}

function isOfConnecting({ code, syscall }: SystemError): boolean {
  return syscall === "connect" || syscall === "getaddrinfo" || code === "UND_ERR_CONNECT_TIMEOUT";
}

/** Node and Deno give the details only in the error's cause. */
export function describe(error: unknown): string {
  if (!(error instanceof Error)) return `${error}`;
  return (error.cause instanceof Error && error.cause.message !== "" ? error.cause.message : error.message).trim();
}

const advice: Record<number, string> = {
  401: ". Give the client the agent's bearer token: new Client({ url, token })",
  404: ". Is this the URL of an agent's HTTP API?",
  503: ". Try again later, or ask another agent",
};

/** The length limit for a reason that is not an agent's JSON, because proxies send whole pages. */
const longestText = 1_000;

const aboutPassword = ": the url has a name or password, which only a proxy takes. Give an agent a token";

/**
 * Parses an error response: plain text, `{"error":…}` or, for a transaction, `{"results":[{"error":…}]}`.
 *
 * @param body Undefined if it was cut off.
 * @param hasPassword Whether the request carried the URL's user name and password.
 */
export function refusal(place: string, response: Response, body: string | undefined, hasPassword: boolean): RequestError {
  const { status, statusText } = response;
  const code = response.headers.get("patina-error-code") ?? undefined;
  let json: { error?: unknown; code?: string; results?: { error?: unknown }[] } | null = null;
  try {
    json = JSON.parse(body ?? "");
  } catch {
    // The body is plain text.
  }
  const said = json?.error ?? json?.results?.[0]?.error;
  const isJSON = typeof said === "string";
  const reason = (isJSON ? said : body?.trim().slice(0, longestText)) || statusText || "no reason given";
  const hint = hasPassword && status === 400 && !isJSON ? aboutPassword : advice[status] ?? "";
  // Agents keep this prefix for programs that were written for Corrosion.
  const shown = reason.replace(/^rusqlite: /, "");
  const error = new RequestError(`${place}: ${status}, ${shown}${hint}`, status, reason, code ?? json?.code);
  if (code !== undefined) {
    known.set(error, {
      isNotRun: code !== "outcome_unknown" && code !== "internal_error",
      isAgents: true,
      isVerdict: code === "idempotency_key_reused" || json?.code === "statement_failed",
    });
    return error;
  }
  // Older agents send no code header, so their messages decide.
  const isOpen = json?.code === "outcome_unknown" || /^(rusqlite: disk I\/O error|the answer under the idempotency key)/.test(reason);
  const isOfStatement = json?.code === "statement_failed" || /^rusqlite: .*(no such |constraint failed)/.test(reason);
  const isTakenBack = isJSON && json?.results?.[0]?.error === said && [422, 500, 503].includes(status) && !isOpen;
  known.set(error, {
    isNotRun: isTakenBack || (status === 503 && /^(max concurrency|too many)/.test(body ?? "")),
    isAgents: isJSON || (status === 503 && body !== undefined && /^($|max concurrency|too many)/.test(body)),
    isVerdict: isTakenBack && (status === 422 || (status === 500 && isOfStatement)),
  });
  return error;
}
