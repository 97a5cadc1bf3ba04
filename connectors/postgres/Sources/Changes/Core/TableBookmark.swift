internal import Columns

/// The origin of a table's changes, which checkpoints store as the name of its split.
struct TableBookmark: Hashable, Sendable {
    /// A slot, which all tables of one database share.
    struct Slot: Hashable, Sendable {
        static let prefix = "weir_"
        static let temporaryPrefix = "weir_temporary_"

        let name: String

        /// The system identifier of the server.
        let system: String

        /// The index of the database among those of the job.
        let number: Int

        var isTemporary: Bool { self.name.hasPrefix(Self.temporaryPrefix) }

        /// Returns the name of the publication that Weir creates and drops together with a slot.
        static func publication(of name: String) -> String { name.hasPrefix(self.prefix) ? name : self.prefix + name }
    }

    /// The name of the table in the program.
    let table: String
    let slot: Slot
    let oid: UInt32

    /// The ``PostgresType/category`` of each column when the job started, by column number, or `-` if it was dropped.
    let categories: String

    var name: String {
        "\(self.table)@\(self.slot.name)/\(self.slot.system)/\(self.slot.number)/\(self.oid)/\(self.categories)"
    }
}

extension TableBookmark {
    init?(_ name: String) {
        guard let mark = name.lastIndex(of: "@") else { return nil }
        let parts = name[mark...].dropFirst().split(separator: "/", omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 5, let number = Int(parts[2]), let oid = UInt32(parts[3]) else { return nil }
        let slot = Slot(name: parts[0], system: parts[1], number: number)
        self.init(table: String(name[..<mark]), slot: slot, oid: oid, categories: parts[4])
    }
}

extension PostgresType {
    /// A letter for the types between which a column can change and keep its values.
    ///
    /// Checkpoints store these letters.
    var category: Character {
        let letter: Character =
            switch self.builtin {
            case .smallint, .integer, .bigint, .oid: "i"
            case .numeric: "n"
            case .real: "r"
            case .double: "f"
            case .boolean: "b"
            case .bytea: "y"
            case .json, .jsonb: "j"
            case .date: "d"
            case .time: "h"
            case .timestamp: "s"
            case .timestamptz: "z"
            case .interval: "v"
            default: "t"
            }
        return self.dimensions > 0 ? Character(letter.uppercased()) : letter
    }
}
