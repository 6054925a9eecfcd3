// The lists of sources and sinks.

import { $, make, say, show } from "./dom.js";
import { age, bytes, capitalized, count, duration, known, numbers } from "./format.js";

const stateClasses = {
    following: "good", retrying: "warning", stopped: "warning",
    failed: "critical", silent: "critical", degraded: "critical", rejecting: "critical",
};
const kindNames = new Map([["postgres", "PostgreSQL"], ["kafka", "Kafka"], ["iceberg", "Iceberg"]]);

const note = (text) => (text ? make("small", {}, text) : "");

function problemsAndError({ problems = [], omitted_problems, error }) {
    const lines = problems.map(({ table, message }) => (table === null ? message : `${table}: ${message}`));
    // The error of a running source repeats its first problem.
    if (error && !problems.some(({ message }) => error.endsWith(message))) lines.unshift(error);
    if (omitted_problems) lines.push(`and ${numbers.format(omitted_problems)} more in the command's log`);
    return lines.join("\n");
}

function stateCell({ state, problems = [], reported_at_ms }, isOld, ...notes) {
    const isDown = ["failed", "silent", "stopped"].includes(state) && reported_at_ms !== null;
    const isHindered = (state === "copying" || state === "following") && problems.length;
    let stateClass = isHindered ? "warning" : stateClasses[state] ?? "";
    if (problems.some(({ critical }) => critical)) stateClass = "critical";
    return make("td", { class: `state ${isOld ? "unknown" : stateClass}` },
        (isOld ? "was " : "") + state,
        ...notes.map(note),
        note(isDown && `since ${new Date(reported_at_ms).toLocaleString()}`));
}

function sourceCells(report, isOld) {
    const { source, kind, state, position, lag_seconds, backlog, rows, rejected_rows, stopped_tables } = report;
    const isReading = ["copying", "following", "degraded", "rejecting"].includes(state);
    const isWaiting = isReading && report.problems?.some((problem) => problem.kind === "waiting");
    // Only a command that is connected to the upstream measures its lag.
    const measured = (value, format) => (value !== null && (isOld || !isReading) ? "was " : "") + known(value, format);
    return [
        make("th", { scope: "row" }, source, note(kindNames.get(kind) ?? kind)),
        stateCell(report, isOld, stopped_tables && `${count(stopped_tables, "table")} stopped`, isWaiting && "waiting"),
        make("td", { class: "number" }, measured(lag_seconds, (seconds) => duration(seconds * 1000))),
        make("td", { class: "number" }, measured(backlog, kind === "postgres" ? bytes : (number) => count(number, "message"))),
        make("td", { class: "number" }, numbers.format(rows), note(rejected_rows && `${numbers.format(rejected_rows)} rejected`)),
        make("td", {}, make("div", {}, position ?? "")),
        make("td", {}, make("div", {}, problemsAndError(report))),
    ];
}

function sinkCells(report, isOld) {
    const { sink, kind, table, lag_seconds, retained_bytes, limit_bytes, rows, error, problems } = report;
    const measured = (value, format) => (value !== null && isOld ? "was " : "") + known(value, format);
    const lines = problems.map(({ message, remedy }) => `The sink ${message}; ${remedy}.`);
    if (error) lines.push(`Last error: ${error}`);
    return [
        make("th", { scope: "row" }, sink, note(kindNames.get(kind) ?? kind)),
        stateCell(report, isOld),
        make("td", { class: "number" }, measured(lag_seconds, (seconds) => duration(seconds * 1000))),
        make("td", { class: "number" }, measured(retained_bytes, bytes), note(limit_bytes && `of ${bytes(limit_bytes)}`)),
        make("td", { class: "number" }, known(rows, numbers.format)),
        make("td", {}, make("div", {}, table ?? "")),
        make("td", {}, make("div", {}, lines.join("\n"))),
    ];
}

/** Returns a function that shows the `Source` of the action `sources` or `sinks` in the section with this ID. */
function list(id, role, cells) {
    // The rows by name, so that an error stays selected while other cells change.
    let rows = new Map();
    return (answer, now) => {
        const reports = answer.value?.[`${role}s`] ?? [];
        const isOld = answer.isOld(now);
        $(id).hidden = reports.length === 0;
        const reason = capitalized(answer.error?.message ?? "");
        say($(`${id}-note`), isOld ? `This list is ${age(now - answer.receivedAt)} old. ${reason}` : null);
        rows = new Map(reports.map((report) => [report[role], rows.get(report[role]) ?? make("tr")]));
        for (const report of reports) show(rows.get(report[role]), cells(report, isOld));
        const [body] = $(`${id}-list`).tBodies;
        const isSame = body.rows.length === rows.size && [...rows.values()].every((row, at) => row === body.rows[at]);
        if (!isSame) body.replaceChildren(...rows.values());
    };
}

export const showIngestSources = list("ingest", "source", sourceCells);
export const showSinks = list("sinks", "sink", sinkCells);
