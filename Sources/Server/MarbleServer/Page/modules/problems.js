// The statement at the top of the page: the findings of the node's assessment, and what the page couldn't load.

import { $, make, show } from "./dom.js";
import { capitalized } from "./format.js";

const warning = (title, detail) => ({ severity: "warning", title, detail });

function findings({ assessment, areShardsOld, isOld }) {
    return (assessment?.findings ?? [])
        .filter(({ subject }) => subject !== "shards" || isOld || !areShardsOld)
        .map(({ severity, subject, text, remedy }) => ({
            severity: severity === "problem" ? "critical" : "warning",
            title: `${capitalized(subject.startsWith("node ") && !text.startsWith(subject) ? `${subject}: ${text}` : text)}.`,
            detail: remedy ? `${capitalized(remedy)}.` : "",
        }));
}

function gaps({ reports, failures, isOld }) {
    const problems = failures.map(({ action, message }) => warning(`The action "${action}" failed.`, `${capitalized(message)}.`));
    if (!isOld && reports?.distributed && reports.isOld) {
        problems.push(warning("The state of the shards is unknown.", "This node has no recent reports from the leader."));
    }
    if (reports?.paused && reports.moves.length > 0) {
        problems.push(warning("Balancing is paused, and moves are pending.", 'Run "marble balance resume" to continue.'));
    }
    return problems;
}

export function showProblems(cluster) {
    const when = cluster.isOld ? `At ${new Date(cluster.seenAt).toLocaleTimeString()}: ` : "";
    show($("problems"), [...findings(cluster), ...gaps(cluster)].map(({ severity, title, detail }) =>
        make("p", { class: severity }, when, make("strong", {}, title), ` ${detail}`)));
}
