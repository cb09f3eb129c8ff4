// The types of the counter. Amounts are digits of the unit's smallest part, except in a draft.

declare namespace Counter {
    type Phase = 'editing' | 'checking' | 'question' | 'sending' | 'unknown' | 'result';

    type Field = 'card' | 'amount' | 'order' | 'of' | 'reason' | 'day' | 'available' | 'inCash'
        | 'sales' | 'cash' | 'to' | 'until' | 'opening';

    type Kind = import('../result.js').Kind;

    /** The text of each field. A ticked checkbox has 'on'. */
    interface Draft extends Readonly<Record<Field, string>> {
        /** True if Caps Lock was on while the card was entered. */
        readonly hadCapsLock?: boolean;
        /** The refused or corrected sale that this draft continues. `isRetyped` is true once Amount has been edited. */
        readonly refusedSale?: { cards: string[]; order: string; isRetyped?: boolean };
    }

    /** A task whose tab has closed itself. */
    interface LastTask { tab: string; isNonCash?: boolean }

    /** The facts that stay the same while a counter is on the screen. */
    interface Setup {
        site: string;
        rights: Rights;
        /** The beginnings of card names, such as `card-`. */
        prefixes: string[];
        /** Further accounts of the shop, such as those out of which it lends. */
        shopAccounts?: string[];
        /** The titles of the tabs. The view draws those that are not in `TABS` by itself. */
        tabs: string[];
        /** The values with which each draft starts. */
        presets?: Partial<Draft>;
        /** Fields of a new card that the user has no permission for. */
        omitted?: Field[];
        /** On an account's page, that account. */
        account?: string;
        /** On a payment's page, that payment and the account that refunds it. */
        refund?: { payment: Outcome; from: string };
    }

    interface Tab {
        button: string;
        fields: Field[];
        required: Field[];
        labels?: Partial<Record<Field, string>>;
        hint?: string;
        /** The colour and the sign of the form, which are those of its result. */
        tone?: Kind;
        /** Present if the tab must not stay open for the next customer. Returns the label that chooses it again. */
        choice?: (amount: string) => string;
        /** The label of a result's button that opens the tab again. */
        again?: string;
        /** True if the tab has no field for the card on an account's page. */
        usesAccount?: boolean;
        run: (form: Form) => Script<Message>;
        /** Runs when a card has been entered. It may only read. */
        preview?: (form: Form) => Script<Message>;
    }

    /** The input of a tab's script. `sentFrom` is the field in which Enter was pressed. */
    interface Form extends Setup { draft: Draft; sentFrom?: Field; previous?: Message; lastTask?: LastTask }

    interface State {
        setup: Setup;
        phase: Phase;
        /** The title of the open tab, or ''. */
        tab: string;
        lastTask?: LastTask;
        draft: Draft;
        /** Each move of the focus is a new object. It selects the field's text, unless `appends` is set. */
        focus?: { on: Field | 'message'; appends?: boolean };
        /** The field that was edited last, until Enter or Tab ends that edit. */
        edited?: Field;
        /** The keys of that edit. */
        keys: Key[];
        /** True from the first character of an ignored scan to its end. */
        isRejecting: boolean;
        isCapsLockOn: boolean;
        /** A line about the input, which leaves the message in place. */
        alert: string;
        message?: Message;
        job?: Job;
        /** The number of the latest call. Replies to earlier ones are ignored. */
        ticket: number;
        /** The work of the latest step, which the caller does after it has drawn this state. */
        effects: Effect[];
    }

    /** A character, its time, and its position on the keyboard if the browser reports one. */
    interface Keystroke { text: string; at: number; code?: string; isShifted?: boolean }

    interface Key { stroke: Keystroke; draftBefore: Draft; tabBefore: string; startsEdit: boolean }

    /** `values` has the present content of the inputs, which autofill can set without an event. */
    type Event = { values?: Partial<Draft> } & (
        /** A field has changed. Pasting and deleting have no `stroke`. */
        | { type: 'input'; field: Field; value: string; stroke?: Keystroke }
        /** A character was typed outside all text fields. */
        | { type: 'stray'; stroke: Keystroke }
        | { type: 'enter' | 'tab'; field?: Field }
        /** The main button, or Ctrl+Enter. */
        | { type: 'submit' | 'confirm' }
        | { type: 'escape' | 'touch' | 'silence' }
        | { type: 'capsLock'; isOn: boolean }
        | { type: 'open'; tab: string }
        | { type: 'press'; label: string }
        | { type: 'shortcut'; key: string }
        | { type: 'run'; script: () => Script<Message> }
        | { type: 'reply'; ticket: number; reply: Reply });

    type Effect =
        | { type: 'call'; ticket: number; call: Call }
        /** The result is on the screen, so its order can leave the storage. */
        | { type: 'finish'; result: Message }
        | { type: 'print'; slip: Slip }
        /** Restarts the timer for the event `silence`. */
        | { type: 'timer'; ms: number }
        | { type: 'beep' };

    /** A result or a question. */
    interface Message {
        kind: Kind;
        title: string;
        /** The second line of the headline, which says what to do. */
        advice?: string;
        /** If present, `text` and the warnings of `answers` are behind "Details". */
        cards?: CardLine[];
        warning?: string;
        text: string | (string | { account: string })[];
        /** The buttons, by their labels. */
        actions?: Record<string, Action>;
        /** The node's answers, whose warnings are shown below the text. */
        answers?: (Answer | Outcome)[];
        order?: Order;
        approval?: Outcome;
        /** Present if the customer is still being served, with this draft. */
        draft?: Draft;
        isPast?: boolean;
        /** True if the node has turned the request away for the user's permissions. */
        isDenied?: boolean;
    }

    /** A caption such as "Card •••• 1234", and a balance or ''. */
    interface CardLine { caption: string; balance: string }

    /** An offer is only for the present customer, and goes away with the next input. */
    type Action = { isOffer?: boolean; key?: string; tone?: Kind } & (
        | { answer: unknown }
        | { script: () => Script<Message> }
        | { slip: Slip }
        /** A link to the page of an account. */
        | { statementOf: string }
        /** Opens a tab. With `submits`, it also presses the main button there. */
        | { tab?: string; draft?: Partial<Draft>; submits?: boolean });

    /** A receipt or a report. Each line has a label, a value, and optionally a style. */
    interface Slip { title: string; lines: string[][] }

    interface Owner { ledger: string; site: string; client: string }

    /** A request that moves money. */
    interface Order {
        kind: 'sale' | 'load' | 'payOut' | 'refund' | 'hold' | 'charge' | 'other';
        path: string;
        body: OrderBody;
        /** The whole price, if the order asks for only a part of it. */
        price?: string;
        original?: Original;
        /** The debt that a load may repay. */
        debt?: Debt;
        owner?: Owner;
        isGivenUp?: boolean;
    }

    /** The debt of a card before a load, and the part of it that the card's funds did not cover. */
    interface Debt { card: string; owed: string; uncovered: string }

    /** The payment that a refund gives back. Orders that earlier releases have stored lack the last three fields. */
    interface Original {
        reference?: string;
        isLoad?: boolean;
        cards?: string[];
        /** True for a cash load and a pay-out, and absent if that is unknown. */
        isCash?: boolean;
        isVoid?: boolean;
        /** The part of a voided sale's price that the cards have not paid. */
        rest?: string;
    }

    type Attempt = import('../answers.js').Reading & { outcome: Outcome };

    /** All that a script can do to the world. Each function may throw `Failed`. */
    interface Ports {
        /** These two throw a `Question` if the text has several meanings. */
        account(text: string, options?: { prefixes?: string[]; unit?: string }): string;
        newAccount(text: string): string;
        /** The settled accounts of all sites with this name. */
        accountsNamed(name: string): string[];
        balance(account: string): Balance;
        /** As much of a balance as this site can tell, which may be nothing. */
        condition(account: string): Partial<Balance>;
        /** The last entries of an account's statement, the newest first. */
        entries(account: string, count?: number): StatementEntry[];
        /** The newest payments with an order number that this site knows, of any of these cards or of all. */
        payments(reference: string, cards: string[]): WholePayment[];
        /** Like `payments`, but asks all sites, and lists those that have not answered. */
        search(reference: string): { rows: WholePayment[]; absent: string[] };
        /** The refunds of a payment to or from some cards that this site knows, the newest first. */
        refunds(payment: Payment, cards: string[]): WholePayment[];
        lookUp(payment: Pick<OrderBody, 'id' | 'from' | 'at'>): Outcome;
        rules(): ExpiryRule[];
        /** The ledger, site and client of this console. With `isFresh`, the node is asked again. */
        owner(isFresh: boolean): Owner;
        storedOrders(): Order[];
        /** The site's time. */
        now(): number;
        newId(earliest_ms?: number): string;
        pause(ms: number): void;
        remember(role: 'sales' | 'cash', account: string): void;
        /** Replaces the order that this counter has stored. */
        store(order: Order): void;
        send(order: Order, isInDoubt: boolean): Attempt;
        /** Changes an account. A repeated change keeps its id. */
        change(path: string, body: Record<string, unknown>): Attempt;
    }

    interface Call { port: keyof Ports; args: unknown[] }
    type Reply = { value: unknown } | { failure: Error };
    type Script<Result> = Generator<Call | { prompt: Message }, Result, unknown>;

    /** A running script, and the replies that it has had so far. */
    interface Job { script: () => Script<Message>; replies: Reply[]; isPreview?: boolean }
}
