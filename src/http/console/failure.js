// @ts-check
// The expected failures of a request or a form, whose messages are written for the user.

export class Failed extends Error {
    /**
     * @param {number} status Is 0 if the node was not reached.
     * @param {string} [message]
     * @param {string} [code] The code of a refusal, or `denied` or `unknown`.
     */
    constructor(status, message, code = '') {
        super(message);
        this.code = code;
        this.status = status;
    }

    /** True if the same read may succeed later. */
    get isTemporary() {
        return this.status === 0 || this.status >= 500;
    }

    /** @returns {Counter.Message} */
    asResult() {
        const text = this.message;
        if (this.code === 'denied') return { kind: 'unknown', title: 'Ask your manager', text, isDenied: true };
        if (this.code === 'unknown') return { kind: 'unknown', title: 'Result unknown', text };
        return { kind: 'no', title: 'Not done', text };
    }
}

/** A typed name can mean several accounts, or one that is in doubt. */
export class Question extends Failed {
    /**
     * @param {string} message
     * @param {string[]} accounts
     */
    constructor(message, accounts) {
        super(400, message);
        this.choices = Object.fromEntries(accounts.map((account) => [account, account]));
    }
}
