internal import RecordCodecs
internal import WireFormat

extension RecordList {
    /// The number of missing rows and of unexpected rows that a difference shows.
    private static let shownRowLimit = 20
    private static let shownBytesLimit = 1_000

    /// Returns a row as the test would state it.
    package func stated(_ row: [UInt8]) -> [UInt8] {
        func reduced(_ value: JSONValue, isMessage: Bool) -> JSONValue {
            guard let members = value.objectMembers?.filter({ !self.ignored.contains($0.name) }) else { return value }
            return .object(members.map { isMessage ? .init($0.name, reduced($0.value, isMessage: false)) : $0 })
        }
        let row = self.hasMessages ? (try? TestMessage(parsing: row))?.row ?? row : row
        guard let value = JSONValue(row: row) else { return row }
        return Array(reduced(value, isMessage: self.hasMessages).text.utf8)
    }

    private func identity(of row: [UInt8]) -> [UInt8] {
        let row = self.stated(row)
        return JSONValue(row: row)?.canonicalText ?? row
    }

    /// Returns the lines that describe how the given rows differ from the expected ones, or none if they agree.
    package func difference(from actual: [[UInt8]]) -> [String] {
        let (wanted, found) = (self.rows.map(self.identity), actual.map(self.identity))
        func surplus(_ rows: [[UInt8]], _ identities: [[UInt8]], over others: [[UInt8]]) -> [[UInt8]] {
            var counts = Dictionary(others.map { ($0, 1) }, uniquingKeysWith: +)
            return zip(rows, identities).compactMap { row, identity in
                counts[identity, default: 0] -= 1
                return counts[identity, default: 0] < 0 ? row : nil
            }
        }
        let (missing, unexpected) = (surplus(self.rows, wanted, over: found), surplus(actual, found, over: wanted))
        guard missing.isEmpty, unexpected.isEmpty else {
            let counts = "\(missing.count) missing (-), \(unexpected.count) unexpected (+)"
            return ["the records of \(self.name) differ: \(counts), \(wanted.count - missing.count) as expected"]
                + self.lines("-", missing) + self.lines("+", unexpected)
        }
        guard self.isOrdered, let index = wanted.indices.first(where: { wanted[$0] != found[$0] }) else { return [] }
        return ["the order of \(self.name) differs at record \(index + 1): expected (-), found (+)"]
            + self.lines("-", [self.rows[index]]) + self.lines("+", [actual[index]])
    }

    package func lines(_ sign: String, _ rows: [[UInt8]]) -> [String] {
        let shown = rows.prefix(Self.shownRowLimit).map(self.stated).map { row in
            let text = String(decoding: row.prefix(Self.shownBytesLimit), as: UTF8.self)
            return "\(sign) \(text)\(row.count > Self.shownBytesLimit ? "…" : "")"
        }
        return shown + (rows.count > shown.count ? ["\(sign) and \(rows.count - shown.count) more"] : [])
    }

    /// Returns the text that holds the given rows, or nil if a test or a file cannot hold one of them.
    package func text(of rows: [[UInt8]], lineEnd: [UInt8] = [0x0A]) -> [UInt8]? {
        let (rows, isInline) = (rows.map(self.stated), self.files.isEmpty)
        let isBlank = { (row: [UInt8]) in row.allSatisfy { $0 == 0x20 || $0 == 0x09 } }
        guard self.files.count <= 1, !rows.contains(where: { $0.contains(0x0A) || $0.last == 0x0D }),
            !isInline || !rows.contains(where: isBlank)
        else { return nil }
        return rows.flatMap { (row: [UInt8]) -> [UInt8] in (isInline ? [0x20, 0x20] : []) + row + lineEnd }
    }

    /// Splits the contents of a file into rows.
    package static func rows(of bytes: [UInt8]) -> [[UInt8]] {
        let text = bytes.dropFirst(bytes.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0)
        let lines = text.split(separator: 0x0A, omittingEmptySubsequences: false)
        return lines.dropLast(lines.last?.isEmpty == true ? 1 : 0).map { Array($0.last == 0x0D ? $0.dropLast() : $0) }
    }
}
