internal import Engine

/// The keys that have occurred in a table's JSON records, from which misspelt columns are detected.
package struct SeenKeys {
    package internal(set) var recordCount: Int64 = 0

    /// The columns that at least one record has had, even if only with the value `null`.
    private var columns: Set<String> = []

    /// The first keys that belong to no column.
    private var others: [String] = []

    /// A number that increases whenever a new key is recorded.
    package var keyCount: Int { self.columns.count + self.others.count }

    mutating func add(_ key: String, column: String?) {
        if let column {
            self.columns.insert(column)
        } else if self.others.count < MissingField.candidateLimit {
            self.others.append(String(decoding: key.utf8.prefix(MissingField.nameBytesLimit), as: UTF8.self))
        }
    }

    /// Returns whether records have been read and none of them has had the column.
    package func lacks(_ column: String) -> Bool { self.recordCount > 0 && !self.columns.contains(column) }

    /// Lists keys that belong to no column, including those that resemble the missing columns.
    package func examples(missing: [String]) -> String { MissingField.examples(self.others, missing: missing) }

    /// Returns an error message if no record has had the column, but some had an undeclared key with nearly its name.
    package func misspelling(of column: String, in records: String) -> String? {
        guard self.lacks(column), let key = MissingField.respelling(of: column, among: self.others) else { return nil }
        return "no record \(records) has the field \(column); did you mean \(key)? If they differ, declare both columns"
    }

    /// Returns a warning if no record has had the column.
    ///
    /// `records` describes the records that were read.
    func warning(about column: String, in records: String) -> String? {
        guard self.lacks(column) else { return nil }
        return "no record \(records) has the field \(column)"
            + MissingField.suggestion(for: [column], examples: self.examples(missing: [column]))
    }
}
