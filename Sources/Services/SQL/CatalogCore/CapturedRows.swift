package import Columns

/// The columns of one database table that a view reads from a capture, or that a capture stores.
package struct CapturedRows: Hashable, Sendable {
    /// The name of the stored table.
    package let table: String

    /// The name of the table in its database.
    package let source: String
    package let key: [String]
    package var fields: [Field]

    /// The `WITH` clause by which the table is reached, and the secrets that it names.
    package var options = ""
    package var secrets: [String] = []

    /// The state of these rows in a capture whose tables take their own snapshots, and otherwise nil.
    package var copy: TableCopy?

    package init(table: String, source: String, key: [String], fields: [Field]) {
        (self.table, self.source, self.key, self.fields) = (table.lowercased(), source, key, fields)
    }

    /// The columns of the stored rows, of which the last two describe the values that could not be decoded.
    package var storedFields: [Field] { self.fields + CellErrors.fields }

    /// Returns whether both have the same rows, and agree about the types of their common columns.
    func isCompatible(with other: CapturedRows) -> Bool {
        (self.table, self.source, self.key) == (other.table, other.source, other.key)
            && other.fields.allSatisfy { field in
                !self.fields.contains { $0.name == field.name && $0.type != field.type }
            }
    }

    /// Returns whether these rows have everything that a view needs.
    package func serves(_ need: CapturedRows) -> Bool {
        self.isCompatible(with: need) && Set(self.fields.map(\.name)).isSuperset(of: need.fields.map(\.name))
    }
}

/// The tables that a generation reads from a capture, or stores if it belongs to that capture.
package struct CaptureUse: Hashable, Sendable {
    /// The start of the name of a capture, which is in a schema where no statement can create an object.
    package static let prefix = "weir.capture_"

    package let name: String
    package var parts: [CapturedRows]

    package init(name: String, parts: [CapturedRows]) { (self.name, self.parts) = (name, parts) }

    /// Returns a text without the digests of credentials that an earlier release put in the names of captures.
    ///
    /// They have eight digits, whereas random names have 16. The name of a slot lacks the start of the prefix.
    package static func hidingDigests(in text: [UInt8]) -> [UInt8] {
        let (mark, length) = (Array(Self.prefix.utf8.suffix(7)), 8)
        var (result, rest) = (text, text[...])
        while let found = rest.firstRange(of: mark) {
            rest = rest[found.upperBound...]
            let digits = rest.prefix(length + 1).prefix(while: "0123456789abcdef".utf8.contains)
            if digits.count == length { for index in digits.indices { result[index] = UInt8(ascii: "x") } }
        }
        return result
    }

    package static func hidingDigests(in text: String) -> String {
        String(decoding: Self.hidingDigests(in: Array(text.utf8)), as: UTF8.self)
    }

    package func serves(_ needs: [CapturedRows]) -> Bool {
        needs.allSatisfy { need in self.parts.contains { $0.serves(need) } }
    }

    /// Whether the tables take their own snapshots, which those of an earlier release do not.
    package var hasSeparateTables: Bool { self.parts.first?.copy != nil }

    /// The number by which checkpoints identify each part.
    package var numbers: [Int] { self.parts.enumerated().map { $1.copy?.number ?? $0 } }

    /// The name of each part in the capture's script, by which checkpoints identify its source.
    package var aliases: [String] {
        var names: [String] = []
        for part in self.parts {
            var name: String = part.copy?.alias ?? part.table.replacing(".", with: "_")
            while names.contains(name) { name += "_" }
            names.append(name)
        }
        return names
    }
}

extension StoredObject {
    /// Whether this is the hidden view that reads the changes of a database for all other views.
    package var isCapture: Bool { self.key.name.hasPrefix(CaptureUse.prefix) && self.kind == .materializedView }
}

extension Generation {
    /// The reason why the capture cannot read the tables of this generation, and therefore omits them.
    package var exclusion: String? { self.notes[Self.exclusionNote] }
    package static let exclusionNote = "excluded"

    /// The generation of the capture that must be replaced before this one starts, because a rebuild was requested.
    private var rejectedSnapshot: String? {
        get { self.notes["rejected-snapshot"] }
        set { self.notes["rejected-snapshot"] = newValue }
    }

    /// Makes this generation of a view wait for new snapshots of its tables.
    package mutating func reject(_ capture: Generation?) {
        self.rejectedSnapshot = capture?.id
        self.notes["rejected-tables"] = capture?.nextTableNumber.map { String($0) }
    }

    /// Returns the lowest number of a capture's parts that this generation of a view may read.
    func firstAcceptedNumber(of capture: Generation) -> Int {
        capture.id == self.rejectedSnapshot ? self.notes["rejected-tables"].flatMap { Int($0) } ?? .max : 0
    }
}

extension CatalogState {
    /// Returns the capture that a generation of a view reads.
    package func capture(of generation: Generation?) -> StoredObject? {
        generation?.capture.flatMap { self[.relation($0.name)] }.flatMap {
            [$0.current?.id, $0.pending?.id].contains(generation?.id) ? nil : $0
        }
    }

    /// Returns whether a pending generation of a view needs a snapshot that its capture does not have yet.
    package func waitsForCapture(_ generation: Generation) -> Bool {
        !self.awaitedTables(of: generation).isEmpty
    }

    /// Returns the tables whose snapshots a generation of a view is waiting for.
    package func awaitedTables(of generation: Generation) -> [CapturedRows] {
        guard let use = generation.capture else { return [] }
        return self[.relation(use.name)]?.current?.unservedNeeds(of: generation) ?? use.parts
    }

    /// Returns the generations that read from a capture, from the oldest to the newest.
    package func readers(ofCapture name: String) -> [(view: StoredObject, generation: Generation)] {
        var found: [(view: StoredObject, generation: Generation)] = []
        for view in self.materializedViews where !view.isCapture {
            for case let generation? in [view.earlier?.generation, view.current, view.pending]
            where generation.capture?.name == name && !generation.hasFailed {
                found.append((view, generation))
            }
        }
        // The definitions are large, so only their keys are sorted.
        let keys: [(Int64, String, Int)] = found.indices.map {
            (found[$0].generation.createdAt, found[$0].generation.id, $0)
        }
        return keys.sorted(by: <).map { found[$0.2] }
    }

    /// The names of the captures that exist or are needed.
    package var captureNames: [String] {
        Set(
            self.materializedViews.flatMap { [$0.current?.capture?.name, $0.pending?.capture?.name] }.compactMap(\.self)
        ).sorted()
    }
}
