"use strict";

// The page that a node serves at `/`: statements and their results, the tables, the cluster.
// It talks to its own node only, and what comes from there is put into the page as text, never as markup.

const $ = (id) => document.getElementById(id);

/** Makes an element. Strings among the children become text. */
function make(tag, attributes = {}, ...children) {
    const made = document.createElement(tag);
    for (const [name, value] of Object.entries(attributes)) {
        if (typeof value === "function") made.addEventListener(name, value);
        else if (value !== null && value !== false) made.setAttribute(name, value);
    }
    made.append(...children);
    return made;
}

/** Shows a text, or hides its element when there is none. */
function say(element, text) {
    element.textContent = text ?? "";
    element.hidden = !text;
}

const numbers = new Intl.NumberFormat("en");
const count = (number, thing) => `${numbers.format(number)} ${thing}${number === 1 ? "" : "s"}`;

function duration(milliseconds) {
    if (milliseconds < 1000) return `${Math.round(milliseconds)} ms`;
    return milliseconds < 60000
        ? `${(milliseconds / 1000).toFixed(1)} s`
        : `${Math.floor(milliseconds / 60000)} min ${Math.floor(milliseconds / 1000) % 60} s`;
}

function bytes(number) {
    const units = ["B", "KiB", "MiB", "GiB", "TiB"];
    let unit = 0;
    while (number >= 1024 && unit < units.length - 1) {
        number /= 1024;
        unit++;
    }
    return `${number < 10 && unit > 0 ? number.toFixed(1) : Math.round(number)} ${units[unit]}`;
}

if (window.top !== window) {
    // A page from elsewhere could lay its own pictures over the buttons here, and have people press them.
    const link = make("a", { href: location.href, target: "_blank", rel: "noopener" }, "separate window");
    document.body.replaceChildren(make("p", {}, "This page works only in a ", link, "."));
    throw new Error("The page is in a frame.");
}

// MARK: Calls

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

/** Calls that this page has made, which the cluster's rates leave out. */
let ownCalls = 0;

/** Calls an action, and returns the answer's text. */
async function callText(type, body, { signal, credentials = authorization } = {}) {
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
    ownCalls++;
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
        needLogin(credentials ? message : "This node requires authentication.", type === "sql");
    }
    throw new CallError(response.status, error?.code ?? "UNKNOWN", message, error?.reason);
}

async function call(type, body = {}, options = {}) {
    const signal = options.signal ?? AbortSignal.timeout(10000);
    return JSON.parse(await callText(type, body, { ...options, signal }))[0].body;
}

// MARK: Credentials

const authorizationKey = "marble.authorization";
/** The header for each call. It lasts as long as the browser's tab, and is never written to a disk by this page. */
let authorization = stored(sessionStorage, authorizationKey);
let isLoginNeeded = false;

/** What a storage has; browsers can be told to refuse it. */
function stored(storage, key) {
    try {
        return storage.getItem(key);
    } catch {
        return null;
    }
}

function store(storage, key, value) {
    try {
        if (value === null) storage.removeItem(key);
        else storage.setItem(key, value);
    } catch {
        // Then it is forgotten with the page.
    }
}

function setAuthorization(value) {
    authorization = value;
    store(sessionStorage, authorizationKey, value);
    $("logout").hidden = !value;
}

function needLogin(reason, isWanted) {
    const isNew = !isLoginNeeded;
    isLoginNeeded = true;
    setAuthorization(null);
    $("login-open").hidden = false;
    say($("login-reason"), reason);
    for (const note of ["tables-note", "cluster-note"]) say($(note), "Log in to see this.");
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
async function login(event, header) {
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
    $("login").close();
    editor.focus();
    watch(true);
}

function logout() {
    setAuthorization(null);
    // The next user isn't to see what this one saw.
    location.reload();
}

// MARK: Statements

/**
 * The statements of a text, parted as the server parts them; null where a quote or comment doesn't end, so that
 * nobody can say where a statement does.
 */
function split(text) {
    const found = [];
    const word = /[\w\u0080-\uffff]+/y;
    const tag = /\$[\w\u0080-\uffff]*\$/y;
    let at = 0;
    let start = null;
    let end = 0;
    const taken = (pattern) => {
        pattern.lastIndex = at;
        return pattern.exec(text)?.[0];
    };
    /** Steps behind the next place of a text; false if there is none. */
    const skip = (closing, from) => {
        const place = text.indexOf(closing, from);
        at = place + closing.length;
        return place >= 0;
    };
    while (at < text.length) {
        const character = text[at];
        if (/\s/.test(character)) {
            at++;
        } else if (text.startsWith("--", at)) {
            if (!skip("\n", at)) break;
        } else if (text.startsWith("/*", at)) {
            // They may stand in each other.
            const edge = /\/\*|\*\//g;
            let depth = 0;
            do {
                edge.lastIndex = at;
                const next = edge.exec(text);
                if (!next) return null;
                depth += next[0] === "/*" ? 1 : -1;
                at = edge.lastIndex;
            } while (depth > 0);
        } else if (character === ";") {
            if (start !== null) found.push(text.slice(start, end));
            start = null;
            at++;
        } else {
            start ??= at;
            const name = taken(word);
            const opening = taken(tag);
            if (name) {
                at += name.length;
                if (/^e$/i.test(name) && text[at] === "'") {
                    for (at++; text[at] !== "'" || text[at + 1] === "'"; at++) {
                        if (at >= text.length) return null;
                        if (text[at] === "\\" || text[at] === "'") at++;
                    }
                    at++;
                }
            } else if (opening) {
                if (!skip(opening, at + opening.length)) return null;
            } else if (character === "'" || character === '"') {
                // A doubled quote ends one text and begins another, which is all the same here.
                if (!skip(character, at + 1)) return null;
            } else {
                at++;
            }
            end = at;
        }
    }
    if (start !== null) found.push(text.slice(start, end));
    return found;
}

/**
 * Reads the answer of `sql`. A value becomes its text and null stays null: so whole numbers keep all their digits,
 * and columns of the same name their values, which `JSON.parse` would lose.
 */
class ResultReader {
    constructor(text) {
        this.text = text;
        this.at = 0;
    }

    static read(answer) {
        const reader = new ResultReader(answer);
        let result;
        reader.items(() =>
            reader.members((key) => {
                const value = key === "body" ? reader.result() : reader.value();
                if (key === "body") {
                    result ??= value;
                } else if (key === "body_base64") {
                    // Columns of the same name: the answer isn't JSON to all readers.
                    const decoded = Uint8Array.from(atob(value), (each) => each.charCodeAt(0));
                    result ??= new ResultReader(new TextDecoder().decode(decoded)).result();
                }
            }),
        );
        return result;
    }

    result() {
        let columns = [];
        let isComplete = true;
        const rows = [];
        this.members((key) => {
            if (key === "columns") {
                columns = JSON.parse(this.value());
            } else if (key === "rows") {
                this.items(() => {
                    const row = new Array(columns.length).fill(null);
                    let position = 0;
                    this.members((name) => {
                        if (columns[position]?.name !== name) {
                            position = columns.findIndex((column) => column.name === name);
                        }
                        row[position++] = this.value();
                    });
                    rows.push(row);
                });
            } else if (key === "is_complete") {
                isComplete = JSON.parse(this.value());
            } else {
                this.value();
            }
        });
        return { columns, rows, isComplete };
    }

    /** Steps over spaces, and returns the character there. */
    peek() {
        while (this.text.charCodeAt(this.at) <= 32) this.at++;
        return this.text[this.at];
    }

    take(character) {
        if (this.peek() !== character) throw new Error("The node's response can't be parsed.");
        this.at++;
    }

    items(read) {
        this.take("[");
        while (this.peek() !== "]") {
            read();
            if (this.peek() !== "]") this.take(",");
        }
        this.at++;
    }

    members(read) {
        this.take("{");
        while (this.peek() !== "}") {
            const key = this.value();
            this.take(":");
            read(key);
            if (this.peek() !== "}") this.take(",");
        }
        this.at++;
    }

    /** Steps behind the string that begins here. */
    skipString() {
        for (;;) {
            this.at = this.text.indexOf('"', this.at + 1);
            if (this.at < 0) throw new Error("The node's response was truncated.");
            let backslashes = 0;
            while (this.text[this.at - 1 - backslashes] === "\\") backslashes++;
            if (backslashes % 2 === 0) break;
        }
        this.at++;
    }

    value() {
        const first = this.peek();
        const start = this.at;
        if (first === '"') {
            this.skipString();
            const text = this.text.slice(start + 1, this.at - 1);
            return text.includes("\\") ? JSON.parse(`"${text}"`) : text;
        }
        if (first === "[" || first === "{") {
            let depth = 0;
            do {
                const character = this.text[this.at];
                if (character === undefined) throw new Error("The node's response was truncated.");
                if (character === '"') {
                    this.skipString();
                    continue;
                }
                if (character === "[" || character === "{") depth++;
                if (character === "]" || character === "}") depth--;
                this.at++;
            } while (depth > 0);
            return this.text.slice(start, this.at);
        }
        const end = /[,\]}\s]|$/g;
        end.lastIndex = start;
        this.at = end.exec(this.text).index;
        const text = this.text.slice(start, this.at);
        return text === "null" ? null : text;
    }
}

const editor = $("editor");
/** What ends the statements that run; null while none do. */
let running = null;
/** The name of the transaction that statements belong to. */
let transaction = null;

function setTransaction(name) {
    transaction = name;
    $("transaction").hidden = !name;
}

/** So many rows of a result are fetched. */
const rowLimit = 20000;

/** Runs one statement, and keeps the transaction that it begins or ends. */
async function runStatement(sql, signal) {
    const isEnd = /^(commit|end|rollback|abort)\b/i.test(sql);
    try {
        const answer = await callText("sql", { sql, limit: rowLimit, ...(transaction && { transaction }) }, { signal });
        const result = ResultReader.read(answer);
        if (isEnd) setTransaction(null);
        if (/^(begin|start)\b/i.test(sql) && result.columns[0]?.name === "transaction") {
            setTransaction(result.rows[0][0]);
        }
        return result;
    } catch (error) {
        // One that can't be committed has ended too.
        const isUnderstood = error.code !== "UNIMPLEMENTED" && error.reason !== "syntax_error";
        const isRefused = isEnd && isUnderstood && error.status > 0 && error.status !== 401;
        if (isRefused || error.reason === "transaction_not_found") setTransaction(null);
        throw error;
    }
}

const changes = /^(insert|update|delete|create|drop|truncate|alter|begin|start|commit|end|rollback|abort)\b/i;
const isQuery = (sql) => !changes.test(sql);

/** Whether a result is more than how many rows a statement has changed, or the transaction that it has begun. */
function hasRows(sql, { columns }) {
    return isQuery(sql) || columns.length !== 1 || !["rows", "transaction"].includes(columns[0].name);
}

/** Says in a few words what a statement gave. */
function outcome(sql, result) {
    const { rows } = result;
    if (hasRows(sql, result)) return (result.isComplete ? "" : "the first ") + count(rows.length, "row");
    if (/^(begin|start)\b/i.test(sql)) return "Begun";
    const changed = Number(rows[0][0]);
    const isOfRows = /^(insert|update|delete|truncate|commit)\b/i.test(sql) || changed > 0;
    return isOfRows ? `${count(changed, "row")} changed` : "Done";
}

async function run(text) {
    if (running) return;
    const statements = split(text) ?? [text.trim()];
    if (statements.length === 0) {
        say($("summary"), "There is no statement to run.");
        return;
    }
    remember(text.trim());
    running = new AbortController();
    const { signal } = running;
    const begin = performance.now();
    const elapsed = () => duration(performance.now() - begin);
    const timer = setInterval(() => ($("elapsed").textContent = elapsed()), 100);
    const hadFocus = document.activeElement === $("run");
    $("run").hidden = true;
    $("cancel").hidden = false;
    if (hadFocus) $("cancel").focus();
    say($("error"), null);
    say($("summary"), "Running …");
    $("result").setAttribute("aria-busy", "true");
    let position = 0;
    try {
        let result, shown;
        for (; position < statements.length; position++) {
            result = await runStatement(statements[position], signal);
            if (hasRows(statements[position], result)) shown = result;
        }
        const last = statements.at(-1);
        const several = statements.length > 1 ? `${statements.length} statements run, the last: ` : "";
        say($("summary"), `${several}${outcome(last, result)} in ${elapsed()}`);
        showResult(shown);
    } catch (error) {
        showResult(null);
        const which = statements.length > 1 ? `Statement ${position + 1} of ${statements.length}` : "The statement";
        if (error.name === "AbortError") {
            const doubt = isQuery(statements[position]) ? "" : " Its changes may still have been committed.";
            say($("summary"), `${which} was cancelled after ${elapsed()}.${doubt}`);
        } else {
            const role = error.status === 403 ? " Your role doesn't permit this statement." : "";
            say($("summary"), `${which} failed after ${elapsed()}.${role}`);
            say($("error"), error.message);
        }
    } finally {
        clearInterval(timer);
        running = null;
        $("elapsed").textContent = "";
        $("result").removeAttribute("aria-busy");
        const hasFocus = document.activeElement === $("cancel");
        $("run").hidden = false;
        $("cancel").hidden = true;
        if (hasFocus) $("run").focus();
        if (!statements.every(isQuery)) watch(true);
    }
}

/** Runs what is selected, or else everything. */
function runEditor() {
    const selected = editor.value.slice(editor.selectionStart, editor.selectionEnd);
    run(selected.trim() ? selected : editor.value);
}

function setEditor(text, caret = text.length) {
    editor.value = text;
    editor.setSelectionRange(caret, caret);
    grow();
}

function grow() {
    editor.style.height = "auto";
    editor.style.height = `${editor.scrollHeight + 2}px`;
}

// MARK: Earlier statements

const historyKey = "marble.history";
const past = readHistory();
/** Which one the editor has; the one behind the last is what is being written. */
let pastPosition = past.length;
let draft = "";

function readHistory() {
    try {
        const read = JSON.parse(stored(localStorage, historyKey) ?? "[]");
        return Array.isArray(read) ? read.filter((each) => typeof each === "string") : [];
    } catch {
        return [];
    }
}

function remember(text) {
    if (text && past.at(-1) !== text) past.push(text);
    past.splice(0, past.length - 200);
    pastPosition = past.length;
    draft = "";
    // Bulk that was pasted isn't worth the browser's space.
    store(localStorage, historyKey, JSON.stringify(past.filter((each) => each.length < 10000)));
}

function recall(step) {
    let position = pastPosition + step;
    // The one that has just been run is still there.
    if (past[position] === editor.value) position += step;
    if (position < 0 || position > past.length) return;
    if (pastPosition === past.length) draft = editor.value;
    pastPosition = position;
    const text = past[position] ?? draft;
    setEditor(text, step < 0 ? 0 : text.length);
}

// Another tab has run something.
addEventListener("storage", ({ key }) => {
    if (key !== historyKey || pastPosition !== past.length) return;
    past.splice(0, past.length, ...readHistory());
    pastPosition = past.length;
});

editor.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
        event.preventDefault();
        runEditor();
    }
    const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    if (!step || event.shiftKey || event.ctrlKey || event.metaKey || event.altKey || event.isComposing) return;
    // The keys move between lines first: only where they have no line to go to do they change the statement.
    const { selectionStart, selectionEnd } = editor;
    if (selectionStart !== selectionEnd) return;
    const isAtEdge = !editor.value.slice(...(step < 0 ? [0, selectionStart] : [selectionStart])).includes("\n");
    const edge = step < 0 ? 0 : editor.value.length;
    setTimeout(() => {
        const caret = editor.selectionStart;
        if (caret === selectionStart || (isAtEdge && caret === edge)) recall(step);
    });
});

// MARK: The result as a table

const base = (type) => /^dictionary<values=(.*), indices=/.exec(type)?.[1] ?? type;
const isNumber = ({ type }) => /^(u?int\d|float|double|half|decimal|duration)/.test(base(type));
const isTime = ({ type }) => /^(date|time)/.test(base(type));

/** The result that is shown: `{columns: [{name, type}], rows: [[text or null]]}`. */
let shown = null;
let shownRows = 0;
/** The columns for which the plot's choices were made; the same ones keep them. */
let offered = null;

function showResult(result) {
    shown = result?.columns.length ? result : null;
    shownRows = 0;
    $("found").hidden = !shown;
    $("rows").replaceChildren();
    $("plot").replaceChildren();
    if (!shown) return;
    const heads = shown.columns.map((column) => {
        const type = make("small", {}, column.type);
        return make("th", { scope: "col", class: isNumber(column) ? "number" : null }, column.name, type);
    });
    $("rows").append(make("table", {}, make("thead", {}, make("tr", {}, ...heads)), make("tbody")));
    $("rows").scrollTo(0, 0);
    showMore();
    const columns = JSON.stringify(shown.columns);
    if (columns !== offered) offerPlot();
    offered = columns;
    $("plot-options").hidden = shown.rows.length === 0 || !shown.columns.some(isNumber);
    plot();
}

/** Adds the next rows: 1000, or fewer where there are many columns. */
function showMore() {
    const step = Math.max(20, Math.min(1000, Math.floor(50000 / shown.columns.length)));
    const end = Math.min(shownRows + step, shown.rows.length);
    const classes = shown.columns.map((column) => (isNumber(column) ? "number" : null));
    const added = document.createDocumentFragment();
    for (; shownRows < end; shownRows++) {
        const row = document.createElement("tr");
        shown.rows[shownRows].forEach((value, position) => {
            const cell = row.insertCell();
            if (classes[position]) cell.className = classes[position];
            cell.append(cellContent(value, shown.columns[position]));
        });
        added.append(row);
    }
    $("rows").querySelector("tbody").append(added);
    const left = shown.rows.length - end;
    say($("more"), left > 0 ? `Show ${numbers.format(Math.min(step, left))} more of ${numbers.format(left)}` : null);
}

function cellContent(value, column) {
    if (value === null) return make("span", { class: "null", role: "img", "aria-label": "no value" }, "null");
    // Such as a query's plan, which is drawn with letters.
    if (shown.rows.length === 1 && value.length < 20000 && value.includes("\n")) return make("pre", {}, value);
    const line = value.split(/[\r\n]/, 1)[0];
    if (line.length === value.length && value.length <= 120) return value;
    // Not between the halves of a character.
    const begin = line.slice(0, 100).replace(/[\ud800-\udbff]$/, "");
    const click = () => showValue(value, column);
    return make("button", { type: "button", class: "cut", "aria-haspopup": "dialog", click }, `${begin}…`);
}

function showValue(value, column) {
    $("value-label").textContent = column.name;
    $("value-text").textContent = value;
    $("value").showModal();
}

/** A field of CSV (RFC 4180). What a spreadsheet would take for a formula gets an apostrophe ahead of it. */
function csvField(value) {
    if (value === null) return "";
    const isFormula = /^[\s\0]*[=+\-@＝＋－＠]/.test(value) && !/^[+-]?\d+(\.\d+)?(e[+-]?\d+)?$/i.test(value);
    const text = isFormula ? `'${value}` : value;
    return text === "" || /[",;\t\r\n]|^\s|\s$/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

function csv({ columns, rows }) {
    return [columns.map(({ name }) => name), ...rows].map((row) => `${row.map(csvField).join(",")}\r\n`).join("");
}

async function copy(text, button) {
    let isCopied = true;
    try {
        await navigator.clipboard.writeText(text);
    } catch {
        // Without TLS, pages of other machines have no clipboard of this kind.
        const area = make("textarea", { class: "unseen", "aria-hidden": "true" });
        area.value = text;
        button.after(area);
        area.select();
        isCopied = document.execCommand("copy");
        area.remove();
        button.focus();
    }
    const label = button.textContent;
    button.textContent = isCopied ? "Copied" : "Blocked by the browser";
    button.disabled = true;
    setTimeout(() => {
        button.textContent = label;
        button.disabled = false;
    }, 1500);
}

function download() {
    // The mark tells spreadsheets that it is UTF-8.
    const address = URL.createObjectURL(new Blob(["\ufeff", csv(shown)], { type: "text/csv" }));
    make("a", { href: address, download: "result.csv" }).click();
    setTimeout(() => URL.revokeObjectURL(address), 60000);
}

function showTab(tab) {
    for (const each of [$("table-tab"), $("plot-tab")]) {
        const isChosen = each === tab;
        each.setAttribute("aria-selected", isChosen);
        each.tabIndex = isChosen ? 0 : -1;
        $(each.getAttribute("aria-controls")).hidden = !isChosen;
    }
    if (tab === $("plot-tab")) plot();
}

// MARK: The result as a plot

const seriesMax = 6;

/** Offers the result's columns, and chooses what is likely wanted. */
function offerPlot() {
    const { columns, rows } = shown;
    const figures = columns.flatMap((column, position) => (isNumber(column) ? [position] : []));
    const times = columns.findIndex(isTime);
    const texts = columns.findIndex((column) => !isNumber(column) && !isTime(column));
    let across = times;
    // More texts can't be read beside each other.
    if (across < 0 && rows.length <= 60) across = texts;
    // The first of several columns of numbers is what the others depend on, such as an ID or a year.
    if (across < 0 && figures.length > 1) across = figures[0];
    const names = columns.map(({ name }, position) => make("option", { value: position }, name));
    $("plot-x").replaceChildren(make("option", { value: -1 }, "the rows' order"), ...names);
    $("plot-x").value = across;
    const candidates = figures.filter((position) => position !== across);
    const chosen = candidates.find((position) => !/(^|_)id$/i.test(columns[position].name)) ?? candidates[0];
    const boxes = figures.map((position) => {
        const box = make("input", { type: "checkbox", value: position, change: plot });
        box.checked = position === chosen;
        return make("label", {}, box, make("i"), columns[position].name);
    });
    $("plot-y").replaceChildren($("plot-y").querySelector("legend"), ...boxes);
    const isOrdered = across >= 0 && isNumber(columns[across])
        && rows.every((row, position) => position === 0 || Number(row[across]) > Number(rows[position - 1][across]));
    $("plot-kind").value = times >= 0 || across < 0 || isOrdered ? "line" : across === texts ? "bar" : "point";
}

/** A value as a number: of dates and times the milliseconds since 1970, or since midnight. Null if it is none. */
function figure(value, column) {
    if (value === null) return null;
    if (!isTime(column)) {
        const number = parseFloat(value);
        // Beyond that, differences are infinite.
        return Math.abs(number) < 1e300 ? number : null;
    }
    const parts = /^(?:([+-]?\d+)-(\d\d)-(\d\d))?[T ]?(?:(\d\d):(\d\d)(?::(\d\d(?:\.\d+)?))?)?/.exec(value);
    const [year, month, day, hours = 0, minutes = 0, seconds = 0] = parts.slice(1).map((part) => part && Number(part));
    const time = ((hours * 60 + minutes) * 60 + seconds) * 1000;
    const at = year === undefined ? time : new Date(0).setUTCFullYear(year, month - 1, day) + time;
    // The calendar of JavaScript ends in the year 275760.
    return Number.isNaN(at) ? null : at;
}

/** 1, 2 or 5 times a power of ten, and at least `least`. */
function roundStep(least) {
    const power = 10 ** Math.floor(Math.log10(least));
    return power * [1, 2, 5, 10].find((factor) => factor * power >= least * 0.999999);
}

function numberTicks(low, high, step) {
    const largest = Math.max(Math.abs(low), Math.abs(high));
    const thousands = largest >= 1e5 && largest < 1e18 ? Math.floor(Math.log10(largest) / 3) : 0;
    const unit = 1000 ** thousands;
    const digits = Math.min(20, Math.max(0, Math.ceil(-Math.log10(step / unit) - 1e-9)));
    const label = (value) => {
        if (value === 0) return "0";
        if (largest >= 1e18 || largest < 1e-6) return value.toExponential(2);
        return `${(value / unit).toFixed(digits)}${["", "k", "M", "G", "T", "P"][thousands]}`;
    };
    const ticks = [];
    for (let number = Math.ceil(low / step - 1e-9); number * step <= high + step * 1e-9; number++) {
        ticks.push({ at: number * step, label: label(number * step) });
    }
    return ticks;
}

const [second, minute, hour, day] = [1000, 60000, 3600000, 86400000];
const timeSteps = [
    1, 2, 5, 10, 20, 50, 100, 200, 500,
    ...[1, 2, 5, 10, 15, 30].map((number) => number * second),
    ...[1, 2, 5, 10, 15, 30].map((number) => number * minute),
    ...[1, 2, 3, 6, 12].map((number) => number * hour),
    ...[1, 2, 3, 7, 14].map((number) => number * day),
];

/** Dates are written where the day changes, else the time alone. */
function timeTicks(low, high, wanted, hasDates) {
    const least = (high - low) / wanted;
    const text = (at) => new Date(at).toISOString();
    const ticks = [];
    const step = timeSteps.find((each) => each >= least);
    if (step) {
        let last = null;
        for (let at = Math.ceil(low / step) * step; at <= high; at += step) {
            const date = text(at).split("T")[0];
            const time = text(at).slice(11, step < second ? 23 : step < minute ? 19 : 16);
            const isNewDay = hasDates && date !== last;
            const isMidnight = at % day === 0;
            const label = step >= day || (isNewDay && isMidnight) ? date : time;
            ticks.push({ at, label, date: isNewDay && !isMidnight ? date : null });
            last = date;
        }
        return ticks;
    }
    const months = [1, 2, 3, 6].find((each) => each * 30.4 * day >= least) ?? 12 * roundStep(least / (365.25 * day));
    const first = new Date(low);
    let month = Math.ceil((first.getUTCFullYear() * 12 + first.getUTCMonth()) / months) * months;
    for (;; month += months) {
        const at = new Date(0).setUTCFullYear(Math.floor(month / 12), month % 12, 1);
        if (!(at <= high)) return ticks;
        if (at >= low) ticks.push({ at, label: text(at).split("-").slice(0, months >= 12 ? -2 : -1).join("-") });
    }
}

function draw(tag, attributes, ...children) {
    const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
    for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
    made.append(...children);
    return made;
}

/** What to draw: points `{across, value, row}` by series, and how they lie. Or a text: why there is nothing. */
function plotted() {
    const { columns, rows } = shown;
    if (rows.length === 0) return "There is nothing to plot: the result has no rows.";
    if (!columns.some(isNumber)) return "There is nothing to plot: no column has numbers.";
    const chosen = [...$("plot-y").querySelectorAll("input:checked")].map((box) => Number(box.value));
    if (chosen.length === 0) return "Choose a column of numbers to plot.";
    if (chosen.length > seriesMax) return `Choose at most ${seriesMax} columns.`;
    const kind = $("plot-kind").value;
    const position = Number($("plot-x").value);
    const column = columns[position];
    // Bars stand side by side in the rows' order, as do texts; the same text is one place for points.
    const isScale = kind !== "bar" && (!column || isNumber(column) || isTime(column));
    const places = new Map();
    const labels = [];
    const across = rows.map((row, number) => {
        if (isScale) return column ? figure(row[position], column) : number + 1;
        const label = column ? (row[position] ?? "null") : String(number + 1);
        if (kind === "point" && places.has(label)) return places.get(label);
        places.set(label, labels.length);
        return labels.push(label) - 1;
    });
    const series = chosen.map((each) => {
        const points = [];
        rows.forEach((row, number) => {
            const value = figure(row[each], columns[each]);
            if (across[number] !== null) points.push({ across: across[number], value, row });
        });
        if (kind === "line") points.sort((one, other) => one.across - other.across);
        return { column: each, points };
    });
    const values = series.flatMap(({ points }) => points.filter(({ value }) => value !== null));
    if (values.length === 0) return "There is nothing to plot: no row has values in the chosen columns.";
    return { kind, position, column, isScale, labels, series, values };
}

function extent(numbers) {
    let [low, high] = [Infinity, -Infinity];
    for (const number of numbers) {
        if (number < low) low = number;
        if (number > high) high = number;
    }
    return [low, high];
}

/** Makes room on an axis where there is none, or less than numbers of that size can be told apart by. */
function widened(low, high, margin) {
    const least = Math.max(Math.abs(low), Math.abs(high)) * 1e-14;
    if (high - low > least) return [low, high];
    return [low - Math.max(margin, least), high + Math.max(margin, least)];
}

/** Of points that fall on the same pixels, those that can be seen. */
function visible(points, kind, x, y) {
    if (points.length < 5000) return points;
    const kept = new Map();
    for (const point of points) {
        const column = Math.round(x(point.across));
        if (kind === "point") {
            if (point.value !== null) kept.set(`${column} ${Math.round(y(point.value))}`, [point]);
            continue;
        }
        if (point.value === null) continue;
        const [low, high] = kept.get(column) ?? [point, point];
        kept.set(column, [point.value < low.value ? point : low, point.value > high.value ? point : high]);
    }
    return [...kept.values()].flatMap(([low, high]) => (high && high !== low ? [low, high] : [low]));
}

/** The shape of a series. Bars begin at the height `zero`, and `left` of their place. */
function path(kind, points, x, y, zero, left, width) {
    let text = "";
    let isOpen = false;
    for (const { across, value } of points) {
        if (value === null) {
            isOpen = false;
            continue;
        }
        const [right, down] = [(x(across) + left).toFixed(1), y(value).toFixed(1)];
        if (kind === "bar") text += `M${right} ${zero}V${down}h${width}V${zero}z`;
        else if (kind === "point") text += `M${right} ${down}h0`;
        // A value without neighbours is a dot.
        else text += isOpen ? `L${right} ${down}` : `M${right} ${down}h0`;
        isOpen = true;
    }
    return text;
}

function plot() {
    if (!shown || $("plot-view").hidden) return;
    const boxes = [...$("plot-y").querySelectorAll("input")];
    for (const box of boxes) box.nextSibling.removeAttribute("class");
    const checked = boxes.filter((box) => box.checked).slice(0, seriesMax);
    checked.forEach((box, number) => (box.nextSibling.className = `series-${number}`));
    const what = plotted();
    $("plot").replaceChildren();
    $("plot-note").textContent = "";
    if (typeof what === "string") {
        $("plot-note").textContent = what;
        return;
    }
    const { kind, column, isScale, labels, series, values } = what;
    const [width, height] = [Math.max(280, $("plot").clientWidth), 380];

    let [low, high] = extent(values.map(({ value }) => value));
    if (kind === "bar" || (low > 0 && low < high / 4)) low = Math.min(low, 0);
    if (kind === "bar" || (high < 0 && high > low / 4)) high = Math.max(high, 0);
    [low, high] = widened(low, high, (Math.abs(low) || 1) / 2);
    // Up to the next line of the grid.
    const step = roundStep((high - low) / 6);
    [low, high] = [Math.floor(low / step) * step, Math.ceil(high / step) * step];
    const heights = numberTicks(low, high, step);
    const longest = (labels) => Math.max(...labels.map((label) => label.length));
    const edge = { left: 18 + 7 * longest(heights.map(({ label }) => label)), right: 20, top: 16, bottom: 48 };
    const [inner, tall] = [width - edge.left - edge.right, height - edge.top - edge.bottom];
    const y = (value) => edge.top + tall - ((value - low) / (high - low)) * tall;

    const isOfTimes = column && isTime(column);
    let [first, last] = isScale ? extent(values.map(({ across }) => across)) : [-0.5, labels.length - 0.5];
    [first, last] = widened(first, last, isOfTimes ? day / 2 : 0.5);
    const x = (across) => edge.left + ((across - first) / (last - first)) * inner;
    const ticksMax = Math.max(2, Math.floor(inner / 90));
    let marks;
    if (!isScale) {
        const letters = Math.min(16, longest(labels.slice(0, 1000)));
        const every = Math.ceil((labels.length * (letters * 7 + 10)) / inner);
        const cut = (label) => (label.length > 16 ? `${label.slice(0, 15)}…` : label);
        marks = labels.flatMap((label, at) => (at % every === 0 ? [{ at, label: cut(label) }] : []));
    } else if (isOfTimes) {
        marks = timeTicks(first, last, ticksMax, !/^time\d/.test(base(column.type)));
    } else {
        marks = numberTicks(first, last, roundStep((last - first) / ticksMax));
    }

    const names = series.map((each) => shown.columns[each.column].name).join(", ");
    const title = `${$("plot-kind").selectedOptions[0].text}: ${names} across ${column?.name ?? "the rows' order"}`;
    const picture = draw("svg", { viewBox: `0 0 ${width} ${height}`, height, role: "img", "aria-label": title });
    for (const { at, label } of heights) {
        picture.append(draw("path", { class: "grid", d: `M${edge.left} ${y(at).toFixed(1)}h${inner}` }));
        picture.append(draw("text", { x: edge.left - 8, y: y(at) + 4, "text-anchor": "end" }, label));
    }
    const floor = edge.top + tall;
    for (const { at, label, date } of marks) {
        picture.append(draw("path", { class: "grid", d: `M${x(at).toFixed(1)} ${floor}v5` }));
        picture.append(draw("text", { x: x(at), y: floor + 19, "text-anchor": "middle" }, label));
        if (date) picture.append(draw("text", { x: x(at), y: floor + 35, "text-anchor": "middle" }, date));
    }
    const slot = Math.min((inner / (last - first)) * 0.8, 90 * series.length);
    const thickness = Math.max(1, slot / series.length);
    series.forEach(({ points }, number) => {
        const left = kind === "bar" ? -slot / 2 + (number * slot) / series.length : 0;
        const shape = path(kind, visible(points, kind, x, y), x, y, y(0).toFixed(1), left, thickness.toFixed(1));
        picture.append(draw("path", { class: `${kind === "bar" ? "block" : kind} series-${number}`, d: shape }));
    });
    const mark = draw("path", { class: "mark" });
    picture.append(mark);
    $("plot").append(picture);

    const missing = shown.rows.length * series.length - values.length;
    const note = missing ? `${count(missing, "value")} missing.` : "";
    $("plot-note").textContent = note;
    // Says what is at the pointer.
    picture.addEventListener("pointermove", (event) => {
        const place = picture.getBoundingClientRect();
        const scale = width / place.width;
        const [right, down] = [(event.clientX - place.left) * scale, (event.clientY - place.top) * scale];
        let nearest, distance = Infinity;
        for (const point of values) {
            const far = Math.abs(x(point.across) - right) + Math.abs(y(point.value) - down) / 1000;
            if (far < distance) [nearest, distance] = [point, far];
        }
        mark.setAttribute("d", `M${x(nearest.across).toFixed(1)} ${edge.top}v${tall}`);
        const parts = series.map((each) => `${shown.columns[each.column].name}: ${nearest.row[each.column] ?? "null"}`);
        if (column) parts.unshift(`${column.name}: ${nearest.row[what.position] ?? "null"}`);
        $("plot-note").textContent = parts.join(" · ");
    });
    picture.addEventListener("pointerleave", () => {
        mark.removeAttribute("d");
        $("plot-note").textContent = note;
    });
}

// MARK: The tables

const quoted = (name) => `"${name.replaceAll('"', '""')}"`;
/** The tables' elements by name, so that what is open or has the focus stays so. */
const tableItems = new Map();

function tableItem(name) {
    const columns = make("ul", { class: "columns", hidden: "" });
    const open = make("button", {
        type: "button", class: "open", "aria-expanded": "false", "aria-label": `Columns of ${name}`,
        click: () => {
            columns.hidden = !columns.hidden;
            open.setAttribute("aria-expanded", !columns.hidden);
        },
    });
    const size = make("span", { class: "size" });
    const select = make("button", {
        type: "button", class: "name", title: `Show rows of ${name}`,
        click: () => {
            if (running) return;
            // What was being written can be had back like an earlier statement.
            if (editor.value.trim()) remember(editor.value.trim());
            setEditor(`select * from ${quoted(name)} limit 100`);
            run(editor.value);
        },
    }, name);
    const partition = make("div", { class: "partition", hidden: "" });
    const element = make("li", {}, make("div", { class: "head" }, open, select, size), partition, columns);
    return { element, columns, size, partition };
}

function showTables(tables) {
    for (const name of tableItems.keys()) {
        if (tables.some((table) => table.name === name)) continue;
        tableItems.get(name).element.remove();
        tableItems.delete(name);
    }
    let next = $("tables").firstChild;
    for (const table of tables) {
        if (!tableItems.has(table.name)) tableItems.set(table.name, tableItem(table.name));
        const item = tableItems.get(table.name);
        item.size.textContent = `${count(table.rows, "row")} · ${bytes(table.bytes)}`;
        const described = JSON.stringify([table.columns, table.primary_key, table.partition_by]);
        if (item.described !== described) {
            item.described = described;
            say(item.partition, table.partition_by && `partitioned by ${table.partition_by.join(", ")}`);
            item.columns.replaceChildren(...table.columns.map(({ name, type, nullable }) => {
                const isKey = table.primary_key?.includes(name);
                const limits = isKey ? ", key" : nullable ? "" : ", not null";
                return make("li", {}, name, make("span", {}, type + limits));
            }));
        }
        if (item.element === next) next = next.nextSibling;
        else $("tables").insertBefore(item.element, next);
    }
    $("table-filter").hidden = tables.length < 10;
    say($("tables-note"), tables.length === 0 ? "There are no tables yet." : null);
    filterTables();
}

function filterTables() {
    const wanted = $("table-filter").hidden ? "" : $("table-filter").value.toLowerCase();
    for (const [name, { element }] of tableItems) element.hidden = !name.toLowerCase().includes(wanted);
}

// MARK: The cluster

/** The last reading of the counters, from which the next one gives rates. */
let reading = null;

/** How far a member is behind: the asked node itself with what it has applied, the others with their logs. */
function lagText(member, group, isHere) {
    const index = isHere ? group.applied_index : member.match_index;
    const lag = Math.max(0, group.commit_index - index);
    return lag === 0 ? "no lag" : `${numbers.format(lag)} ${lag === 1 ? "entry" : "entries"} behind`;
}

/** Only the leader knows how far the others' logs are. */
const isLagKnown = ({ match_index }) => typeof match_index === "number";

function memberItem(member, group, isHere) {
    const { node_id, endpoint, kind, membership, witness, healthy, reason } = member;
    const facts = [];
    if (node_id === group.leader?.node_id) facts.push("leader");
    else if (kind === "learner") facts.push("learner");
    else if (healthy && group.leader) facts.push("follower");
    if (isHere) facts.push("this node");
    if (witness) facts.push("a witness, without tables");
    if (membership === "leaving") facts.push("leaving");
    if (isHere || isLagKnown(member)) facts.push(lagText(member, group, isHere));
    const state = make("span", { class: "state" }, healthy ? "healthy" : "not healthy");
    // Each node has this page.
    const place = isHere ? endpoint : make("a", { href: `${location.protocol}//${endpoint}/` }, endpoint);
    const item = make("li", { class: healthy ? null : "ill" },
        make("div", {}, `Node ${node_id} `, state, " ", place),
        make("div", { class: "more" }, facts.join(" · ")));
    if (reason) item.append(make("div", { class: "reason" }, reason));
    return item;
}

function showMembers({ node_id, groups: [group] }) {
    const items = group.members.map((member) => memberItem(member, group, member.node_id === node_id));
    // Nothing is replaced under a reader's focus or selection unless it has changed.
    const made = make("ul", {}, ...items);
    if (made.textContent !== $("members").textContent) $("members").replaceChildren(...items);
    const ill = group.members.filter((member) => !member.healthy).length;
    const all = count(group.members.length, "node");
    const health = ill === 0 ? `${all}, all healthy.` : `${ill} of ${all} not healthy.`;
    const lead = group.leader ? `Node ${group.leader.node_id} is the leader` : "There is no leader, so writes are unavailable";
    const lag = group.leader && !group.members.every(isLagKnown) ? "; its page shows the replication lag of the other nodes" : "";
    say($("cluster-note"), `${health} ${lead}${lag}.`);
}

function showRates(status, { metrics }) {
    const commits = status.groups[0].commit_index;
    const now = { time: performance.now(), own: ownCalls, commits, calls: 0, rows: new Map() };
    for (const { name, labels, value } of metrics) {
        if (name === "flight_server_calls_total") now.calls += value;
        if (name === "table_rows") now.rows.set(labels.table, value);
    }
    const before = reading;
    reading = now;
    if (!before) return;
    let rows = 0;
    for (const [table, value] of now.rows) rows += value - (before.rows.get(table) ?? value);
    const calls = Math.max(0, now.calls - before.calls - (now.own - before.own));
    const seconds = (now.time - before.time) / 1000;
    const rate = (number) => {
        const each = number / seconds;
        return Math.abs(each) < 10 ? String(Math.round(each * 10) / 10 + 0) : numbers.format(Math.round(each));
    };
    const rates = { "rows gained/s": rows, "commits/s": now.commits - before.commits, "calls/s": calls };
    // After a restart its counters begin anew.
    if (now.calls < before.calls) return;
    const pair = ([name, number]) => make("div", {}, make("dt", {}, name), make("dd", {}, rate(number)));
    $("rates").replaceChildren(...Object.entries(rates).map(pair));
}

/** What is wrong with this node itself; the members' list has the others. */
function showHealth({ ready, components }) {
    const flaws = Object.entries(components)
        .filter(([name, { healthy }]) => !healthy && !name.startsWith("peer "))
        .map(([name, { reason }]) => (reason ? `${name} (${reason})` : name));
    const state = ready ? "This node is serving, but isn't healthy" : "This node isn't ready";
    say($("health"), flaws.length === 0 ? null : `${state}: ${flaws.join(", ")}`);
}

const refreshTime = 3000;
/** The tables are asked for less often, as their list can be long. */
const tablesTime = 12000;
let timer = null;
let isWatching = false;
/** Whether something has changed since the node was asked. */
let isOutdated = false;
let tablesRead = -Infinity;
let lastAnswer = null;

async function readTables() {
    tablesRead = performance.now();
    try {
        showTables((await call("tables")).tables);
    } catch (error) {
        if (!isLoginNeeded) say($("tables-note"), error.message);
    }
}

/** Asks the node how things are, again and again while somebody can see it. */
async function watch(withTables = false) {
    if (withTables) {
        tablesRead = -Infinity;
        isOutdated = isWatching;
    }
    clearTimeout(timer);
    if (isWatching || document.hidden || isLoginNeeded) return;
    isWatching = true;
    try {
        const health = await call("health");
        lastAnswer = new Date();
        say($("offline"), null);
        document.querySelector("aside").classList.remove("stale");
        showHealth(health);
        const status = await call("status");
        const { node_id, cluster_id, endpoint, version } = status;
        $("node").textContent = `Node ${node_id} of ${cluster_id} · ${endpoint} · version ${version}`;
        document.title = `${cluster_id} ${endpoint} · MarbleDB`;
        showMembers(status);
        const measured = await call("metrics");
        showRates(status, measured);
        // Without a leader this takes a while, and the rest is wanted then most of all.
        if (performance.now() - tablesRead > tablesTime) readTables();
        const hasShards = status.groups.length > 1;
        if (hasShards) {
            const { showShards } = await import("./shards.js");
            showShards($("shards"), status, measured.metrics, { rows: numbers.format, bytes });
        }
        $("shards").hidden = !hasShards;
    } catch (error) {
        if (error.isSilence) {
            const since = lastAnswer ? ` since ${lastAnswer.toLocaleTimeString()}` : "";
            const text = `This node hasn't answered${since}. What is shown may be out of date.`;
            // Said once, not with each try.
            if ($("offline").textContent !== text) say($("offline"), text);
            document.querySelector("aside").classList.add("stale");
            reading = null;
        } else if (!isLoginNeeded) {
            say($("cluster-note"), error.message);
        }
    } finally {
        isWatching = false;
        if (!isLoginNeeded) timer = setTimeout(watch, isOutdated ? 0 : refreshTime);
        isOutdated = false;
    }
}

// MARK: Events

const clicks = {
    run: runEditor,
    cancel: () => running?.abort(),
    earlier: () => recall(-1),
    later: () => recall(1),
    commit: () => run("commit"),
    rollback: () => run("rollback"),
    more: showMore,
    copy: () => copy(csv(shown), $("copy")),
    download,
    "table-tab": () => showTab($("table-tab")),
    "plot-tab": () => showTab($("plot-tab")),
    "login-open": openLogin,
    "login-cancel": () => $("login").close(),
    logout,
    "value-copy": () => copy($("value-text").textContent, $("value-copy")),
    "value-close": () => $("value").close(),
};
for (const [id, action] of Object.entries(clicks)) $(id).addEventListener("click", () => action());

$("token-form").addEventListener("submit", (event) => login(event, tokenHeader));
$("password-form").addEventListener("submit", (event) => login(event, passwordHeader));
$("table-filter").addEventListener("input", filterTables);
$("plot-kind").addEventListener("change", plot);
$("plot-x").addEventListener("change", plot);
editor.addEventListener("input", grow);
document.querySelector("[role=tablist]").addEventListener("keydown", (event) => {
    if (event.key !== "ArrowLeft" && event.key !== "ArrowRight") return;
    const other = event.target === $("table-tab") ? $("plot-tab") : $("table-tab");
    showTab(other);
    other.focus();
});
document.addEventListener("visibilitychange", () => watch());
let plotWidth = 0;
new ResizeObserver(([{ contentRect }]) => {
    if (contentRect.width !== plotWidth) plot();
    plotWidth = contentRect.width;
}).observe($("plot-view"));

if (/Mac|iPhone|iPad/.test(navigator.platform)) $("run-key").textContent = "⌘";
$("logout").hidden = !authorization;
editor.focus();
watch();
