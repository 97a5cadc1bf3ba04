package import Columns

/// The different sets of columns that the files of a table have, from which a renamed column is recognised.
///
/// A column that a file lacks is NULL if it was added or removed. It may instead have been renamed if the file has a
/// column that never occurs together with it, and NULL would then omit that file's values from a result.
package struct ColumnSets: Sendable {
    /// The maximum number of sets; the files of further sets are checked, but are not evidence.
    private static let limit: Int = 256

    /// The lower-case names of each set.
    package private(set) var sets: [Set<String>] = []

    package init() {}

    package mutating func add(_ names: [String]) {
        let set = Set<String>(names.map { $0.lowercased() })
        if self.sets.count < Self.limit, !self.sets.contains(set) { self.sets.append(set) }
    }

    /// Returns the first used column that a file lacks, with the column of the file that may have replaced it.
    package func renaming(in names: [String], used: [String]) -> (missing: String, other: String)? {
        let own = Set<String>(names.map { $0.lowercased() })
        for missing in used where !own.contains(missing.lowercased()) {
            let owners: [Set<String>] = self.sets.filter { $0.contains(missing.lowercased()) }
            let other: String? = names.first { name in !owners.contains { $0.contains(name.lowercased()) } }
            if !owners.isEmpty, let other { return (missing, other) }
        }
        return nil
    }

    /// Throws if a file lacks a used column, which may have been renamed.
    package func check(
        _ names: [String],
        of file: String,
        used: [String],
        option: String = "union_by_name => true"
    ) throws(QueryError) {
        guard let (missing, other) = self.renaming(in: names, used: used) else { return }
        throw QueryError(
            "unknown-column",
            "cannot read '\(file)': it has no column '\(missing)', but has '\(other)', which the files with "
                + "'\(missing)' lack",
            help: "if the column was renamed, read these files separately; set \(option) to read it as NULL"
        )
    }
}
