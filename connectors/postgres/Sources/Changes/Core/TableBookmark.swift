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

    /// The ``digest(ofColumn:)`` of each column that a query read in the snapshot, by column number.
    var columnDigests: [Int: UInt32] = [:]

    /// The ``CatalogFingerprint/digest`` of the table as a resumed job knows it, if the job can read the table again.
    ///
    /// The name is how the manager passes it to the reader, which may be in another process.
    var catalogDigest: UInt32?

    /// Whether the table could be opened, without which it has no OID.
    var isOpened: Bool { self.oid != 0 }

    /// Returns the FNV-1a hash of a name.
    static func digest(ofColumn name: String) -> UInt32 {
        name.utf8.reduce(0x811C_9DC5) { ($0 ^ UInt32($1)) &* 0x0100_0193 }
    }

    var name: String {
        // Earlier versions read this suffix as categories that match no type, because it has no letters.
        var all: [Int: UInt32] = self.columnDigests
        all[0] = self.catalogDigest
        let digests = all.sorted(by: <).map { ",\($0)=\($1)" }.joined()
        return "\(self.table)@\(self.slot.name)/\(self.slot.system)/\(self.slot.number)/\(self.oid)/\(self.categories)"
            + digests
    }
}

extension TableBookmark {
    init?(_ name: String) {
        guard let mark = name.lastIndex(of: "@") else { return nil }
        let parts = name[mark...].dropFirst().split(separator: "/", omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 5, let number = Int(parts[2]), let oid = UInt32(parts[3]) else { return nil }
        let slot = Slot(name: parts[0], system: parts[1], number: number)
        let columns = parts[4].split(separator: ",", omittingEmptySubsequences: false)
        self.init(table: String(name[..<mark]), slot: slot, oid: oid, categories: String(columns[0]))
        for entry in columns.dropFirst() {
            let numbers = entry.split(separator: "=").compactMap { UInt32($0) }
            guard numbers.count == 2 else { return nil }
            self.columnDigests[Int(numbers[0])] = numbers[1]
        }
        self.catalogDigest = self.columnDigests.removeValue(forKey: 0)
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
