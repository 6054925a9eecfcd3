// Creates and updates elements. Strings always become text, never markup.

export const $ = (id) => document.getElementById(id);

/** Makes an element. Strings among the children become text. */
export function make(tag, attributes = {}, ...children) {
    const made = document.createElement(tag);
    for (const [name, value] of Object.entries(attributes)) {
        if (typeof value === "function") made.addEventListener(name, value);
        else if (value !== null && value !== false) made.setAttribute(name, value);
    }
    made.append(...children);
    return made;
}

export function draw(tag, attributes, ...children) {
    const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
    for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
    made.append(...children);
    return made;
}

/** Shows a string, or hides the element if there is none. An unchanged element keeps the reader's selection. */
export function say(element, text) {
    if (element.textContent !== (text ?? "")) element.textContent = text ?? "";
    element.hidden = !text;
}

/** Sets the children of an element. Unchanged children stay in place, and so keep their focus and selection. */
export function show(element, children) {
    children.forEach((child, position) => {
        const current = element.children[position];
        if (!current) element.append(child);
        else if (!current.isEqualNode(child)) current.replaceWith(child);
    });
    while (element.children.length > children.length) element.lastElementChild.remove();
}

/** Adds a click handler to each element, by ID. */
export function onClick(actions) {
    for (const [id, action] of Object.entries(actions)) $(id).addEventListener("click", () => action());
}
