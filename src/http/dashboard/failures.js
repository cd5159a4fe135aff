// Sorts failed requests by their `reason`, and says what each means to a person.

/** @typedef {{ message: string, reason?: string, field?: string, home?: string, home_endpoints?: string, home_url?: string }} Details */

// An error that the node has sent. Without a `reason`, a proxy has answered in its place.
export class CallError extends Error {
  /** @param {Details} details */
  constructor({ message, reason = "", field = "", home = "", home_endpoints = "", home_url = "" }) {
    super(message);
    this.reason = reason;
    this.field = field;
    this.home = { name: home, endpoints: home_endpoints, url: home_url };
  }
}

// The node's messages for these reasons advise a program to retry, which the page does by itself.
const PASSING_CAUSES = new Map([
  ["NO_LEADER", "this node cannot reach a working leader"],
  ["NODE_UNREACHABLE", "this gateway cannot reach any node"],
  ["NODE_STARTING", "this node is starting, or does not know the current access rules"],
  ["CHANGE_RUNNING", "a change of members or of the leader is in progress"],
  ["SHUTTING_DOWN", "this node is stopping"],
  ["BUSY", "the cluster has too many pending requests"],
  ["FAST_TIER_FAILED", "the fast tier failed"],
  ["NAME_MOVING", "the name is moving to another cluster"],
  ["OUT_OF_MEMORY", "this node is out of memory"],
]);

/**
 * @param {unknown} error
 * @returns {string} empty if no node has answered
 */
export const reasonOf = (error) => (error instanceof CallError ? error.reason : "");

/**
 * Whether the same request may succeed shortly. Such an error says nothing about the user's credential.
 * @param {unknown} error
 * @returns {boolean}
 */
export const isPassing = (error) => reasonOf(error) === "" || PASSING_CAUSES.has(reasonOf(error));

/**
 * Whether the user lacks a right. The user may still have other rights, even without a credential.
 * @param {unknown} error
 * @returns {boolean}
 */
export const isDenied = (error) => ["PERMISSION_DENIED", "CREDENTIAL_MISSING"].includes(reasonOf(error));

/**
 * @param {unknown} error
 * @returns {boolean}
 */
export const isBadCredential = (error) => ["CREDENTIAL_UNKNOWN", "CREDENTIAL_EXPIRED"].includes(reasonOf(error));

/**
 * @param {unknown} error
 * @returns {string} a clause without a full stop
 */
export function causeOf(error) {
  if (!(error instanceof CallError)) return "this node does not answer";
  if (error.reason === "CREDENTIAL_MISSING") return "you must sign in for this";
  if (error.reason === "WRONG_HOME" && error.home.name) return "another cluster grants this name";
  return PASSING_CAUSES.get(error.reason) ?? error.message;
}

/**
 * Two reasons have several causes, such as a removed node, which only the node's message tells apart.
 * @param {unknown} error
 * @returns {string} a sentence that quotes the message; empty for other reasons
 */
export function detailsOf(error) {
  const hasManyCauses = error instanceof CallError && ["NO_LEADER", "NODE_STARTING"].includes(error.reason);
  return hasManyCauses ? `The node answers: “${error.message}”.` : "";
}
