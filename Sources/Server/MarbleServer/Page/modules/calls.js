// Calls the actions of the node that served the page, with the user's credentials.

import { store, stored } from "./storage.js";

const authorizationKey = "marble.authorization";
/** The header for each call. It lasts as long as the browser's tab, and is never written to a disk by this page. */
export let authorization = stored(sessionStorage, authorizationKey);

let onUnauthenticated = () => {};

export function setAuthorization(value) {
    authorization = value;
    store(sessionStorage, authorizationKey, value);
}

/** Sets what happens when the node rejects the current credentials: `handler(reason, isStatement)`. */
export function whenUnauthenticated(handler) {
    onUnauthenticated = handler;
}

class CallError extends Error {
    constructor(status, code, message, reason) {
        super(message);
        this.status = status;
        this.code = code;
        this.reason = reason;
    }

    /** Whether the node said nothing at all. */
    get isSilence() {
        return this.status === 0;
    }
}

/** Calls an action, and returns the answer's text. */
export async function callText(type, body, { signal, credentials = authorization } = {}) {
    const headers = { "content-type": "application/json" };
    if (credentials) headers.authorization = credentials;
    let response, text;
    try {
        response = await fetch("api/flight/do_action", {
            method: "POST",
            headers,
            body: JSON.stringify({ type, body }),
            signal,
            cache: "no-store",
            credentials: "omit",
            redirect: "error",
        });
        text = await response.text();
    } catch (error) {
        if (error.name === "AbortError") throw error;
        throw new CallError(0, "UNAVAILABLE", "The node doesn't answer.");
    }
    if (response.ok) return text;
    let error;
    try {
        error = JSON.parse(text).error;
    } catch {
        // Something else than a node has answered.
    }
    const message = error?.message ?? `The node returned HTTP status ${response.status}.`;
    if (response.status === 401 && credentials === authorization) {
        // To a page that has sent none, the node explains headers.
        onUnauthenticated(credentials ? message : "This node requires authentication.", type === "sql");
    }
    throw new CallError(response.status, error?.code ?? "UNKNOWN", message, error?.reason);
}

export async function call(type, body = {}, options = {}) {
    const signal = options.signal ?? AbortSignal.timeout(10000);
    return JSON.parse(await callText(type, body, { ...options, signal }))[0].body;
}
