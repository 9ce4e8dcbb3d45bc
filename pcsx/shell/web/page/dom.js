// Helpers that create DOM elements and format times. Text is always set as text, never as markup.

export const $ = (id) => document.getElementById(id);

// Return a new element: el("p", {class: "dim", onclick: f, dataset: {id: 1}}, "text", child, …)
export function el(tag, options = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || value === false || value === null) continue;
    if (name === "dataset") Object.assign(element.dataset, value);
    else if (name === "class") element.className = value;
    else if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.flat().filter((child) => child !== null && child !== undefined));
  return element;
}

const pad = (number, width = 2) => String(number).padStart(width, "0");

// Format a time as 15:04:05, with the date in front if it is not today.
export function clock(ms) {
  const date = new Date(ms);
  const time = `${pad(date.getHours())}:${pad(date.getMinutes())}:${pad(date.getSeconds())}`;
  const day = `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())}`;
  return date.toDateString() === new Date().toDateString() ? time : `${day} ${time}`;
}

// Format a duration.
export function span(ms) {
  const seconds = Math.max(ms, 0) / 1000;
  if (seconds < 99.95) return `${seconds.toFixed(1)} s`;
  const minutes = Math.round(seconds / 60);
  return minutes < 100 ? `${minutes} min` : `${Math.round(minutes / 60)} h`;
}

// Return an element with a command and a button to copy it.
export function command(text) {
  const copy = el("button", {type: "button", class: "copy", title: "Copy", onclick: async () => {
    try {
      await navigator.clipboard.writeText(text);
      copy.textContent = "copied";
    } catch {
      getSelection().selectAllChildren(code);
      copy.textContent = "selected";
    }
    setTimeout(() => { copy.textContent = "copy"; }, 1500);
  }}, "copy");
  const code = el("code", {}, text);
  return el("div", {class: "command"}, code, copy);
}
