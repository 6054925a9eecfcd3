// Runs statements, and tracks their transaction.

import { callText } from "./calls.js";
import { $, onClick, say } from "./dom.js";
import { count, duration } from "./format.js";
import { remember } from "./history.js";
import { stopWatching } from "./live.js";
import { ResultReader } from "./reader.js";
import { showResult } from "./result.js";
import { split } from "./statements.js";

/** What ends the statements that run; null while none do. */
export let running = null;
/** The name of the transaction that statements belong to. */
let transaction = null;
let onChange = () => {};

function setTransaction(name) {
    transaction = name;
    $("transaction").hidden = !name;
}

/** So many rows of a result are fetched. */
const rowLimit = 20000;

/** Runs one statement, and keeps the transaction that it begins or ends. */
async function runStatement(sql, signal) {
    const isEnd = /^(commit|end|rollback|abort)\b/i.test(sql) && !/\bto\b/i.test(sql.replace(/--.*|\/\*[^]*?\*\//g, " "));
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

const changes = /^(insert|update|delete|create|drop|truncate|alter|refresh|begin|start|commit|end|rollback|abort|savepoint|release)\b/i;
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

export async function run(text) {
    if (running) return;
    const statements = split(text) ?? [text.trim()];
    if (statements.length === 0) {
        say($("summary"), "There is no statement to run.");
        return;
    }
    remember(text.trim());
    stopWatching();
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
        const notices = new Set();
        for (; position < statements.length; position++) {
            result = await runStatement(statements[position], signal);
            if (hasRows(statements[position], result)) shown = result;
            for (const notice of result.notices) notices.add(`Warning: ${notice}`);
        }
        const last = statements.at(-1);
        const several = statements.length > 1 ? `${statements.length} statements run, the last: ` : "";
        say($("summary"), [`${several}${outcome(last, result)} in ${elapsed()}`, ...notices].join(". "));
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
        if (!statements.every(isQuery)) onChange();
    }
}

/** `changed` is called after statements that may have changed tables. */
export function setUpRunner(changed) {
    onChange = changed;
    onClick({ cancel: () => running?.abort(), commit: () => run("commit"), rollback: () => run("rollback") });
}
