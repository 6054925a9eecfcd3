// The list of materialized views.

import { $, make, say, show } from "./dom.js";
import { age, capitalized, duration } from "./format.js";
import { watch } from "./live.js";

const stateClasses = { healthy: "good", building: "warning", paused: "warning", failed: "critical" };

/** The rows by view, so that a button keeps the focus while its view's lag changes. */
let rows = new Map();

function cells(status, isOld) {
    const { view, state, lag_seconds, refresh, sources, error, upstream_failed, upstream_paused, late, overdue } = status;
    const isBlocked = upstream_failed || upstream_paused;
    const isBuilding = state === "building";
    const button = make("button", { type: "button", title: `Plot ${view} live`, click: () => watch(view) }, view);
    const was = isOld ? "was " : "";
    // Under steady writes, a view is nearly always `behind` by a part of its interval.
    const health = ["current", "behind"].includes(state) && !late && !isBlocked ? "healthy" : state;
    const stateClass = isOld ? "unknown" : stateClasses[health] ?? (overdue || isBlocked ? "warning" : "");
    const cause = error ?? (isBlocked ? `A view that it reads ${upstream_failed ? "has failed" : "is paused"}.` : "");
    return [
        make("th", { scope: "row" }, isBuilding ? view : button),
        make("td", { class: `state ${stateClass}` }, was + health, cause ? make("small", {}, cause) : ""),
        make("td", { class: "number" }, isBuilding ? "" : was + duration(lag_seconds * 1000)),
        make("td", {}, refresh),
        make("td", { class: "sources" }, sources.join(", ")),
    ];
}

/** Takes the `Source` of the action `materialized_views`. */
export function showViews(source, now) {
    const views = source.value?.views ?? [];
    const isOld = source.isOld(now);
    $("views").hidden = views.length === 0;
    const reason = capitalized(source.error?.message ?? "");
    say($("views-note"), isOld ? `This list is ${age(now - source.receivedAt)} old. ${reason}` : null);
    const previous = rows;
    rows = new Map();
    for (const view of views) {
        // A view and its replacement have the same name.
        let key = view.view;
        while (rows.has(key)) key += "\0";
        rows.set(key, previous.get(key) ?? make("tr"));
        show(rows.get(key), cells(view, isOld));
    }
    const [body] = $("view-list").tBodies;
    const isSame = body.rows.length === rows.size && [...rows.values()].every((row, at) => row === body.rows[at]);
    if (!isSame) body.replaceChildren(...rows.values());
}
