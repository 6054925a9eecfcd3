// The list of the sources that `marble ingest` follows.

import { $, make, say, show } from "./dom.js";
import { age, bytes, capitalized, count, duration, known, numbers } from "./format.js";

const stateClasses = {
    following: "good", retrying: "warning", stopped: "warning",
    failed: "critical", silent: "critical", degraded: "critical", rejecting: "critical",
};
const kindNames = new Map([["postgres", "PostgreSQL"], ["kafka", "Kafka"]]);

/** The rows by source, so that an error stays selected while other cells change. */
let tableRows = new Map();

const note = (text) => (text ? make("small", {}, text) : "");

function problemsAndError({ problems = [], omitted_problems, error }) {
    const lines = problems.map(({ table, message }) => (table === null ? message : `${table}: ${message}`));
    // The error of a running source repeats its first problem.
    if (error && !problems.some(({ message }) => error.endsWith(message))) lines.unshift(error);
    if (omitted_problems) lines.push(`and ${numbers.format(omitted_problems)} more in the command's log`);
    return lines.join("\n");
}

function cells(report, isOld) {
    const { source, kind, state, position, lag_seconds, backlog, rows, rejected_rows, reported_at_ms, stopped_tables } = report;
    const isReading = ["copying", "following", "degraded", "rejecting"].includes(state);
    const isWaiting = isReading && report.problems?.some((problem) => problem.kind === "waiting");
    const isRunning = isReading || state === "retrying";
    // Only a command that is connected to the upstream measures its lag.
    const measured = (value, format) => (value !== null && (isOld || !isReading) ? "was " : "") + known(value, format);
    const isHindered = (state === "copying" || state === "following") && report.problems?.length;
    const currentClass = isHindered ? "warning" : stateClasses[state] ?? "";
    const stateClass = isOld ? "unknown" : currentClass;
    return [
        make("th", { scope: "row" }, source, note(kindNames.get(kind) ?? kind)),
        make("td", { class: `state ${stateClass}` },
            (isOld ? "was " : "") + state,
            note(stopped_tables && `${count(stopped_tables, "table")} stopped`),
            note(isWaiting && "waiting"),
            note(!isRunning && `since ${new Date(reported_at_ms).toLocaleString()}`)),
        make("td", { class: "number" }, measured(lag_seconds, (seconds) => duration(seconds * 1000))),
        make("td", { class: "number" }, measured(backlog, kind === "postgres" ? bytes : (number) => count(number, "message"))),
        make("td", { class: "number" }, numbers.format(rows), note(rejected_rows && `${numbers.format(rejected_rows)} rejected`)),
        make("td", {}, make("div", {}, position ?? "")),
        make("td", {}, make("div", {}, problemsAndError(report))),
    ];
}

/** Takes the `Source` of the action `sources`. */
export function showIngestSources(answer, now) {
    const sources = answer.value?.sources ?? [];
    const isOld = answer.isOld(now);
    $("ingest").hidden = sources.length === 0;
    const reason = capitalized(answer.error?.message ?? "");
    say($("ingest-note"), isOld ? `This list is ${age(now - answer.receivedAt)} old. ${reason}` : null);
    tableRows = new Map(sources.map(({ source }) => [source, tableRows.get(source) ?? make("tr")]));
    for (const source of sources) show(tableRows.get(source.source), cells(source, isOld));
    const [body] = $("ingest-list").tBodies;
    const isSame = body.rows.length === tableRows.size && [...tableRows.values()].every((row, at) => row === body.rows[at]);
    if (!isSame) body.replaceChildren(...tableRows.values());
}
