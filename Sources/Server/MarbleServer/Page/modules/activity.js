// The list of running work.

import { $, make, say, show } from "./dom.js";
import { age, capitalized, duration } from "./format.js";

const rowsMax = 50;
const marker = "/* web page */";

/** The body of the action `sql`. The query omits itself, and the same query of other pages. */
export const activityQuery = {
    sql: `${marker} select pid, node, kind, state, "user", seconds, coalesce(error, sql, relation) as work from marble.activity `
        + `where state <> 'idle' and not starts_with(coalesce(sql, ''), '${marker}') `
        + `order by kind = 'node' desc, seconds desc limit ${rowsMax + 1}`,
};

function cells({ pid, node, kind, state, user, seconds, work }, isOld) {
    const tone = isOld ? "unknown" : kind === "node" ? "critical" : state === "active" ? "" : "warning";
    return [
        make("th", { scope: "row" }, String(pid ?? "")),
        make("td", {}, String(node)),
        make("td", {}, kind),
        make("td", { class: `state ${tone}` }, (isOld ? "was " : "") + state),
        make("td", {}, user ?? ""),
        make("td", { class: "number" }, seconds === null ? "" : duration(seconds * 1000)),
        make("td", {}, make("div", {}, work ?? "")),
    ];
}

function note(source, now) {
    const { value, error, receivedAt } = source;
    const reason = capitalized(error?.message ?? "");
    if (source.isOld(now)) return `This list is ${age(now - receivedAt)} old. ${reason}`;
    if (!value) return reason || "Reading …";
    if (value.rows.length > rowsMax) return `These are the ${rowsMax} longest-running. Query marble.activity for the others.`;
    return value.rows.length === 0 ? "No work that you can see is running." : null;
}

/** Takes the `Source` of `activityQuery`. */
export function showActivity(source, now) {
    if (!$("activity").open) return;
    const rows = source.value?.rows.slice(0, rowsMax) ?? [];
    say($("activity-note"), note(source, now));
    $("activity-list").hidden = rows.length === 0;
    const [body] = $("activity-list").tBodies;
    while (body.rows.length > rows.length) body.deleteRow(-1);
    rows.forEach((row, position) => show(body.rows[position] ?? body.insertRow(), cells(row, source.isOld(now))));
}
