// What B owes back, with a client whose types are generated: it pays A 20, so that both have what they had.
import createClient from "openapi-fetch";
import type { components, paths } from "./bank.ts";

type Outcome = components["schemas"]["Outcome"];

const bank = createClient<paths>({ baseUrl: process.argv[2] });

const paid = await bank.POST("/v1/transfers", { body: { from: "B", to: "A", amount: 20, reference: "R-3" } });
const outcome: Outcome | undefined = paid.data;
if (outcome?.outcome !== "approved" || outcome.origin !== "B") throw new Error(JSON.stringify(paid.error ?? outcome));

const { data: balance, error } = await bank.GET("/v1/accounts/{account}", {
  params: { path: { account: "A" }, query: { read: "fresh", within_ms: 60_000 } },
});
if (balance?.spendable_text !== "100") throw new Error(JSON.stringify(error ?? balance));
console.log("A can spend", balance.spendable_text);
