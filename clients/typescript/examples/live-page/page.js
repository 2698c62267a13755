import { Client, OutcomeUnknownError } from "@patina/client";

const agents = await (await fetch("agents.json")).json();
const client = new Client({ url: agents, resend: { attempts: 20 }, reconnect: { attempts: Infinity } });

const broken = new Set();
const status = document.querySelector("#status");

/** Keeps a list of the page equal to a query. */
async function show(id, sql, line) {
  const onStatus = ({ state }) => {
    if (state === "broken") broken.add(id);
    else broken.delete(id);
    status.textContent = broken.size > 0 ? "no connection: what you see may be outdated" : "live";
  };
  try {
    for await (const rows of client.live(sql, [], { onStatus })) {
      const items = rows.map(line).sort().map((text) => Object.assign(document.createElement("li"), { textContent: text }));
      document.getElementById(id).replaceChildren(...items);
    }
  } catch (error) {
    broken.add(id);
    status.textContent = error.message;
  }
}

show("notes", "SELECT id, author, text FROM notes", (note) => `${note.author}: ${note.text}`);
show("authors", "SELECT author, count(*) AS count FROM notes GROUP BY author", (row) => `${row.author}: ${row.count}`);

/** Where nobody knows whether a note is there, it is sent again under the same key until its agent says so. */
async function add(author, text) {
  for (let key;;) {
    try {
      return await client.execute("INSERT INTO notes (author, text) VALUES (?, ?)", [author, text], { key });
    } catch (error) {
      if (!(error instanceof OutcomeUnknownError)) throw error;
      key = error.key;
      await new Promise((resolve) => setTimeout(resolve, 1_000));
    }
  }
}

const form = document.querySelector("form");
const output = form.querySelector("output");
let saving = 0;
let problem = "";
form.onsubmit = async (event) => {
  event.preventDefault();
  const [author, text] = [form.elements.author.value, form.elements.text.value];
  form.elements.text.value = "";
  saving += 1;
  output.value = "saving";
  await add(author, text).catch((error) => problem = `"${text}" is not saved: ${error.message}`);
  saving -= 1;
  if (saving === 0) [output.value, problem] = [problem || "saved", ""];
};
