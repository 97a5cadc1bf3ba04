const newID = () => [...crypto.getRandomValues(new Uint32Array(3))].map((part) => part.toString(36)).join("");
const customer = (sessionStorage.customer ??= newID());
const element = (id) => document.getElementById(id);
const dollars = (cents) => `$${(cents / 100).toFixed(2)}`;

/** The order whose status is shown. */
let order = null;

async function call(method, path, body) {
  const response = await fetch(`api/${path}`, {
    method, body: JSON.stringify(body), headers: { "Content-Type": "application/json" },
  });
  const text = await response.text();
  const value = text ? JSON.parse(text) : null;
  if (!response.ok) throw new Error(value.error);
  return value;
}

/** Runs an action of the customer, and shows its error or its effect. */
async function act(action) {
  try {
    order = null;
    element("message").textContent = "";
    await action();
    await refresh();
  } catch (error) {
    element("message").textContent = error.message;
  }
}

function addRow(table, cells) {
  const row = table.insertRow();
  for (const cell of cells) row.insertCell().append(cell);
  return row;
}

async function refresh() {
  const [products, cart, status] = await Promise.all(["products", `carts/${customer}`, "status"].map((path) => call("GET", path)));
  const table = element("products");
  for (const [index, { sku, name, cents, stock }] of products.entries()) {
    const button = Object.assign(document.createElement("button"), { textContent: `Add ${sku}` });
    button.onclick = () => act(() => call("POST", `carts/${customer}/items/${sku}`));
    (table.rows[index] ?? addRow(table, [name, dollars(cents), "", button])).cells[2].textContent = stock;
  }
  element("cart").textContent = cart.join(", ") || "The cart is empty.";
  element("outage").checked = Boolean(status.outage);
  element("status").textContent = `The circuit on this node is ${status.circuit}.`;
  if (order?.status === "pending") order = await call("GET", `orders/${order.id}`);
  if (order) element("message").textContent = `The order of ${dollars(order.cents)} is ${order.status}.`;
}

element("checkout").onclick = () => act(async () => {
  order = await call("PUT", `carts/${customer}/orders/${newID()}`);
});
element("outage").onchange = ({ target }) => act(() => call("PUT", "outage", target.checked));

const minutes = new Map();
new EventSource("api/sales").onmessage = ({ data }) => {
  for (const [minute, total] of JSON.parse(data)) minutes.set(minute, total);
  element("sales").replaceChildren();
  for (const [minute, { orders, cents }] of [...minutes].sort(([a], [b]) => b - a).slice(0, 10)) {
    addRow(element("sales"), [new Date(minute).toLocaleTimeString(), orders, dollars(cents)]);
  }
};

// A refresh that fails during a failover is repeated by the next one.
setInterval(() => refresh().catch(() => {}), 1000);
act(() => {});
