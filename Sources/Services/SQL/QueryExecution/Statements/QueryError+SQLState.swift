package import Columns

extension QueryError {
    /// The error codes for each SQLSTATE.
    private static let codes: [String: String] = [
        "08007": "outcome-unknown",
        "08P01": "parameter-count",
        "0A000":
            "unsupported changed-columns parquet-unsupported unbounded-sort updating-result unproved-key skewed-inputs",
        "21000": "too-many-rows",
        "22001": "text-too-long",
        "22003": "overflow unrepresentable-value inexact-decimal",
        "22012": "division-by-zero",
        "22023": "invalid-argument invalid-option option-value missing-option unknown-zone unknown-format",
        "22P02": "invalid-cast invalid-value",
        "22P04": "invalid-record",
        "23502": "null-value not-null",
        "23505": "duplicate-key",
        "25001": "active-transaction",
        "2BP01": "dependent-objects",
        "3F000": "unknown-schema",
        "40001": "concurrent-change",
        "42501": "permission-denied",
        "42601": "syntax unterminated column-count",
        "42701": "duplicate-column",
        "42702": "ambiguous-name",
        "42703": "unknown-column unknown-field",
        "42704": "unknown-object unknown-secret unknown-option unknown-type unknown-window unknown-metadata",
        "42710": "duplicate-secret",
        "42723": "duplicate-function",
        "42803": "ungrouped-column misplaced-aggregate",
        "42804": "type-mismatch type-conflict",
        "42809": "wrong-object wrong-object-type",
        "42883": "unknown-function wrong-arguments argument-count",
        "42P01": "unknown-table unknown-view",
        "42P02": "unknown-parameter",
        "42P06": "duplicate-schema",
        "42P07": "duplicate-name duplicate-relation",
        "42P13": "invalid-function",
        "42P17": "invalid-definition recursive-view missing-watermark",
        "42P18": "indeterminate-type",
        "42P20": "misplaced-window invalid-frame",
        "53000": "insufficient-resources",
        "53100": "disk-full",
        "53200": "out-of-memory parquet-memory",
        "54000": "limit-exceeded too-large lookup-too-large",
        "54001": "too-complex",
        "55000": "not-ready mixed-definitions",
        "57014": "cancelled",
        "57P03": "no-leader",
        "58030": "input output spill-failed write-failed file-changed",
        "58P01": "missing-file",
        "XX000": "internal",
        "XX001": "damaged-rows damaged-state parquet-damaged iceberg-damaged",
    ]

    private static let states = Dictionary(
        Self.codes.flatMap { state, codes in codes.split(separator: " ").map { (String($0), state) } }
    ) { first, _ in first }

    /// The SQLSTATE that PostgreSQL reports for this kind of error.
    package var sqlState: String { Self.states[self.code] ?? (self.cause == .query ? "22000" : "58000") }
}
