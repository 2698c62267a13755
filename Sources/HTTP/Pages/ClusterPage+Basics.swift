/// The helper functions of the cluster page's JavaScript.
extension ClusterPage {
    /// The first part of the script: a minimal virtual DOM, and formatting.
    static let basics = #"""
        const element = (id) => document.getElementById(id);

        // Creates a virtual node. Children that are false or null are omitted.
        const h = (tag, attributes, ...children) =>
          ({ tag, attributes: attributes ?? {}, children: children.flat(Infinity).filter((child) => child || child === 0) });
        const isSelected = (node) => !getSelection().isCollapsed && getSelection().containsNode(node, true);

        // Updates only what changed, to preserve focus and scrolling. Selected text is not updated until it is deselected.
        function patch(parent, children) {
          const seen = new Map(), spare = new Map([...parent.childNodes].map((node) => [node.key, node]));
          const nodes = children.map((child) => {
            const name = `${child.tag ?? "#"} ${child.attributes?.key ?? ""}`;
            seen.set(name, (seen.get(name) ?? 0) + 1);
            const key = `${name} ${seen.get(name)}`;
            const node = spare.get(key) ?? Object.assign(child.tag ? document.createElement(child.tag) : new Text(), { key });
            spare.delete(key);
            if (child.tag) {
              assign(node, child.attributes);
              patch(node, child.children);
            } else if (node.data !== String(child) && !(node.isConnected && isSelected(node))) node.data = child;
            return node;
          });
          for (const node of spare.values()) node.remove();
          let next = parent.firstChild;
          for (const node of nodes) {
            if (node === next) next = next.nextSibling;
            else if (node.isConnected && parent.moveBefore) parent.moveBefore(node, next);
            else parent.insertBefore(node, next);
          }
        }
        function assign(node, attributes) {
          const previous = node.given ?? {};
          for (const name of Object.keys({ ...previous, ...attributes })) {
            const value = attributes[name];
            if (name === "key" || value === previous[name]) continue;
            if (name.startsWith("on")) node[name] = value ?? null;
            else if (name === "share") node.style.setProperty("--share", `${value ?? 0}%`);
            else if (value === undefined || value === null || value === false) node.removeAttribute(name);
            else node.setAttribute(name, value);
          }
          node.given = attributes;
        }
        const show = (id, ...children) => patch(element(id), h("", null, children).children);

        // Escapes control characters and bidirectional overrides.
        const visible = (text) => String(text ?? "").replace(/[\0-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]/g,
          (character) => `\\u{${character.codePointAt(0).toString(16)}}`);
        const sentence = (text) => visible(text).split("`").map((part, place) => place % 2 ? h("code", null, part) : part);

        const isKnown = (value) => value !== null && value !== undefined;
        const known = (format) => (value) => isKnown(value) ? format(value) : "";
        const grouping = new Intl.NumberFormat("en");
        const whole = known((value) => grouping.format(Math.round(value)));
        const figure = (value) => value && value < 9.95 ? value.toFixed(1) : whole(value);
        const count = (value, noun) => `${whole(value)} ${noun}${value === 1 ? "" : "s"}`;
        const span = known((seconds) => {
          const [unit, name] = [[86400, "d"], [3600, "h"], [60, "min"]].find(([unit]) => seconds >= 2 * unit) ?? [1, "s"];
          return `${whole(Math.max(0, Math.floor(seconds / unit)))} ${name}`;
        });
        const delay = known((seconds) =>
          seconds < 0.9995 ? `${figure(seconds * 1000)} ms` : seconds < 10 ? `${figure(seconds)} s` : span(seconds));
        const size = known((bytes) => {
          const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
          for (; bytes >= 1000 && units.length > 1; units.shift()) bytes /= 1024;
          return `${units[0] === "B" ? bytes : figure(bytes)} ${units[0]}`;
        });
        // Uses the agent's clock, because the browser's may differ.
        const age = known((time) => span((state.cluster.time - time) / 1000));
        const ago = known((time) => `${age(time)} ago`);
        const days = new Intl.DateTimeFormat(undefined, { dateStyle: "medium" });
        const hours = new Intl.DateTimeFormat(undefined, { timeStyle: "long", hourCycle: "h23" });
        const day = (time) => Math.abs(time) < 8e15 ? days.format(time) : "?";
        const moment = (time) => Math.abs(state.cluster.time - time) < 43200e3 ? hours.format(time) : day(time);

        const mark = (health) => h("i", { class: `mark ${health}`, "aria-hidden": "true" });
        const dim = (...parts) => h("span", { class: "dim" }, parts);
        const tinted = (health, ...parts) => h("span", { class: health }, parts);
        const empty = (text) => h("p", { class: "empty" }, text);
        const scroller = (label, kind, ...children) =>
          h("div", { class: `scroll ${kind}`, tabindex: 0, role: "group", "aria-label": label }, children);
        const action = (attributes, change, ...children) =>
          h("button", { type: "button", ...attributes, onclick: () => { change(); render(); } }, children);
        const tile = (name, value, note, health) => h("div", { class: "figure" },
          h("dt", null, name), h("dd", { class: `value ${health ?? ""}` }, value || "–"), note && h("dd", { class: "dim" }, note));
        const cellsOf = (columns, row) => columns.map((column, place) => place
          ? h("td", { class: column.kind, "data-label": column.name }, column.cell(row))
          : h("th", { class: column.kind, scope: "row" }, column.cell(row)));

        // A table that shows only its first rows until it is expanded. Columns with `by` are sortable.
        function listing(name, columns, rows, keyOf) {
          const order = state.orders.get(name), sorted = columns.find((column) => column.name === order?.column);
          if (sorted) rows = rows.toSorted((a, b) => (sorted.by(a) < sorted.by(b) ? -1 : +(sorted.by(a) > sorted.by(b))) * order.direction);
          const heads = columns.map((column) => {
            const direction = column === sorted ? -order.direction : column.kind === "number" ? -1 : 1;
            const sort = column === sorted && (direction < 0 ? "ascending" : "descending");
            return h("th", { class: column.kind, scope: "col", "aria-sort": sort },
              column.by ? action({}, () => state.orders.set(name, { column: column.name, direction }), column.name) : column.name);
          });
          const shown = state.whole.has(name) ? rows : rows.slice(0, limits.rows);
          return [
            scroller(name, "stack", h("table", null, h("thead", null, h("tr", null, heads)),
              h("tbody", null, shown.map((row) => h("tr", { key: keyOf(row) }, cellsOf(columns, row)))))),
            rows.length > limits.rows && h("p", { class: "rest" }, more(name, rows.length)),
          ];
        }
        const more = (name, all) => action({ class: "more" }, () => state.whole.delete(name) || state.whole.add(name),
          state.whole.has(name) ? "Show fewer" : `Show all ${whole(all)}`);
        """#
}
