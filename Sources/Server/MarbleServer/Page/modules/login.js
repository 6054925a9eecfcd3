// The login dialog.

import { authorization, call, setAuthorization, whenUnauthenticated } from "./calls.js";
import { $, onClick, say } from "./dom.js";

export let isLoginNeeded = false;

function needLogin(reason, isWanted) {
    const isNew = !isLoginNeeded;
    isLoginNeeded = true;
    setAuthorization(null);
    $("login-open").hidden = false;
    $("logout").hidden = true;
    say($("login-reason"), reason);
    say($("tables-note"), "Log in to see this.");
    if (isNew || isWanted) openLogin();
}

function openLogin() {
    const isLocal = ["localhost", "127.0.0.1", "[::1]"].includes(location.hostname);
    $("login-clear").hidden = location.protocol === "https:" || isLocal;
    say($("login-error"), null);
    if (!$("login").open) $("login").showModal();
    $("token").focus();
}

function tokenHeader() {
    const token = $("token").value.trim();
    if (!/^[\x21-\x7e]+$/.test(token)) throw new Error("A token can contain only printable ASCII characters, without spaces.");
    return `Bearer ${token}`;
}

function passwordHeader() {
    const user = $("user").value;
    if (user.includes(":")) throw new Error("A user name can't contain a colon.");
    const characters = new TextEncoder().encode(`${user}:${$("password").value}`);
    return `Basic ${btoa(String.fromCharCode(...characters))}`;
}

/** Takes what a form has if the node does. */
async function login(event, header, onLogin) {
    event.preventDefault();
    const submit = event.target.querySelector("button");
    submit.disabled = true;
    say($("login-error"), null);
    try {
        const credentials = header();
        await call("status", {}, { credentials });
        setAuthorization(credentials);
    } catch (error) {
        say($("login-error"), error.message);
        return;
    } finally {
        submit.disabled = false;
    }
    $("token-form").reset();
    $("password-form").reset();
    isLoginNeeded = false;
    $("login-open").hidden = true;
    $("logout").hidden = false;
    $("login").close();
    onLogin();
}

function logout() {
    setAuthorization(null);
    // The next user isn't to see what this one saw.
    location.reload();
}

/** `onLogin` is called after each successful login. */
export function setUpLogin(onLogin) {
    whenUnauthenticated(needLogin);
    onClick({ "login-open": openLogin, "login-cancel": () => $("login").close(), logout });
    $("token-form").addEventListener("submit", (event) => login(event, tokenHeader, onLogin));
    $("password-form").addEventListener("submit", (event) => login(event, passwordHeader, onLogin));
    $("logout").hidden = !authorization;
}
