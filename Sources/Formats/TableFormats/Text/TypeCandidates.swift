internal import Columns

/// The types to which all sampled cells of a column can be converted without loss, in order of preference.
struct TypeCandidates {
    private var types: [SQLType]

    /// Whether any sampled cell was non-NULL.
    private var hasValues = false

    /// The type of integers that do not fit in 64 bits.
    static let wideInteger = SQLType.decimal(precision: SQLType.precisionLimit, scale: 0)

    static var times: TypeCandidates { TypeCandidates(types: [.date, .timestamp, .timestamptz]) }
    static var integers: TypeCandidates { TypeCandidates(types: [.bigint, Self.wideInteger]) }
    static var numbers: TypeCandidates { TypeCandidates(types: [.bigint, Self.wideInteger, .double]) }

    /// The preferred type, or nil if no type fits or all cells were NULL.
    var best: SQLType? { self.hasValues ? self.types.first : nil }

    /// Removes the candidate types to which a cell cannot be converted.
    mutating func add(_ cells: Column, options: CellOptions) throws(QueryError) {
        // A type that does not fit is usually ruled out within the first few rows.
        let probeCount = 4
        if cells.count > probeCount { try self.add(cells[0..<probeCount], options: options) }
        var remaining: [SQLType] = []
        for type in self.types {
            if type == Self.wideInteger, remaining == [.bigint] {
                remaining.append(type)
                continue
            }
            let column = TextColumn(field: Field("", type), key: "", isInferred: true)
            var converter = CellConverter(column, options: options, separator: 0)
            let (values, invalidRows) = try converter.convert(cells)
            guard invalidRows.isEmpty else { continue }
            remaining.append(type)
            self.hasValues = self.hasValues || (0..<values.count).contains { !values.isNull($0) }
        }
        self.types = remaining
    }
}

extension [TextColumn] {
    /// Creates text columns with the given names, adding numeric suffixes to names that differ only in case.
    init(keys: [String]) {
        let reserved = Set(keys.map { $0.lowercased() })
        var taken: Set<String> = []
        self = keys.enumerated().map { index, key in
            let base = key.isEmpty ? "column\(index + 1)" : key
            var (name, number) = (base, 1)
            while taken.contains(name.lowercased()) || name != key && reserved.contains(name.lowercased()) {
                number += 1
                name = "\(base)_\(number)"
            }
            taken.insert(name.lowercased())
            return TextColumn(field: Field(name, .text), key: key)
        }
    }
}
