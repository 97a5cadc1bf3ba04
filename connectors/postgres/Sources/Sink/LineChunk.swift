internal import Columns

/// A bounded piece of a job's output, and the decision about the statements that apply it.
struct LineChunk {
    struct Row {
        let start: Int32
        let end: Int32
        let layout: Int32
    }

    /// Rows with one layout and distinct keys, which one statement applies.
    struct Group {
        let layout: LineLayout
        var rows: [Int32] = []
    }

    /// The size at which a chunk is applied.
    private static let bytesLimit = 4 << 20

    /// The output, which may end in the middle of a line.
    var text = TextWriter()
    private(set) var rows: [Row] = []
    private(set) var layouts: [LineLayout] = []
    private var numbers: [[UInt8]: Int32] = [:]
    private var current: Int32?
    private var parsedCount = 0

    var isFull: Bool { self.text.count >= Self.bytesLimit }

    static let damaged = PostgresError("the stored output is damaged, or has a row of more than 1 GiB")

    func line(_ index: Int) -> Bytes { self.text.bytes[Int(self.rows[index].start)..<Int(self.rows[index].end)] }

    /// Finds the rows in the complete lines.
    mutating func parse() throws(PostgresError) {
        guard !self.text.isTooLong else { throw Self.damaged }
        let text = self.text.bytes
        while let end = text.lineEnd(from: self.parsedCount) {
            let line = text[self.parsedCount..<end]
            if !LineLayout.isHeader(line) {
                guard let layout = self.current else { throw Self.damaged }
                self.rows.append(Row(start: Int32(self.parsedCount), end: Int32(end), layout: layout))
            } else if let known = self.numbers[line.array] {
                self.current = known
            } else {
                guard let layout = LineLayout(header: line) else { throw Self.damaged }
                self.add(layout, header: line.array)
            }
            self.parsedCount = end
        }
    }

    private mutating func add(_ layout: LineLayout, header: [UInt8]) {
        self.current = Int32(self.layouts.count)
        self.numbers[header] = self.current
        self.layouts.append(layout)
    }

    /// Removes the parsed rows, and keeps the layout of the lines that follow them.
    mutating func removeRows() {
        self.text.removeFirst(exchange(&self.parsedCount, with: 0))
        self.rows.removeAll(keepingCapacity: true)
        guard let (header, number) = self.numbers.first(where: { $0.value == self.current }) else { return }
        let layout = self.layouts[Int(number)]
        (self.layouts, self.numbers) = ([], [:])
        self.add(layout, header: header)
    }

    /// Returns groups that have the same effect, if they are applied in order, as a range of rows has.
    func groups(of range: Range<Int>) -> [Group] {
        let actions = self.layouts.map(\.action)
        var groups: [(round: Int32, group: Group)] = []
        var positions: [Int: Int] = [:]
        var (lastID, position) = (-1, 0)
        for (index, round) in zip(range, self.rounds(of: range, actions)) where round != Self.superseded {
            let layout = Int(self.rows[index].layout)
            let id = Int(round) << 32 | layout
            if id != lastID {
                (lastID, position) = (id, positions[id] ?? groups.count)
                positions[id] = position
                if position == groups.count { groups.append((round, Group(layout: self.layouts[layout]))) }
            }
            groups[position].group.rows.append(Int32(index))
        }
        return groups.sorted { $0.round < $1.round }.map(\.group)
    }

    private static var superseded: Int32 { -1 }

    /// Returns the round in which each row is applied, or ``superseded``.
    ///
    /// Deletions are in round 0. An upsert that omits a column of an earlier upsert of its key follows that one.
    private func rounds(of range: Range<Int>, _ actions: [LineLayout.Action]) -> [Int32] {
        var rounds = [Int32](repeating: 1, count: range.count)
        guard actions.contains(where: { $0 != .append }) else { return rounds }
        let truncation = range.last { actions[Int(self.rows[$0].layout)] == .truncate } ?? -1
        let (columns, keyCounts) = (self.layouts.map { Set($0.names) }, self.layouts.map(\.keyCount))
        // The hash table holds the last row of each key, and `earlier` links it to the key's other remaining rows.
        let shift = (2 * range.count + 1).leadingZeroBitCount
        var slots = [Int32](repeating: -1, count: 1 << (64 - shift))
        var earlier = [Int32](repeating: -1, count: range.count)
        let first = range.lowerBound
        for index in range {
            let layout = Int(self.rows[index].layout)
            if index <= truncation, actions[layout] != .reject {
                rounds[index - first] = index == truncation ? 0 : Self.superseded
            }
            guard index > truncation, keyCounts[layout] > 0 else { continue }
            let key = self.key(of: index, count: keyCounts[layout])
            var slot = Int(Self.hash(key) &>> UInt64(shift))
            while slots[slot] >= 0, !self.key(of: first + Int(slots[slot]), count: keyCounts[layout]).equals(key) {
                slot = (slot + 1) & (slots.count - 1)
            }
            var other = Int(exchange(&slots[slot], with: Int32(index - first)))
            let isDeletion = actions[layout] == .delete
            while other >= 0, case let old = Int(self.rows[first + other].layout),
                isDeletion || old == layout || actions[old] == .upsert && columns[old].isSubset(of: columns[layout])
            {
                rounds[other] = Self.superseded
                other = Int(earlier[other])
            }
            earlier[index - first] = Int32(other)
            rounds[index - first] = isDeletion ? 0 : other < 0 ? 1 : rounds[other] + 1
        }
        return rounds
    }

    private func key(of index: Int, count: Int) -> Bytes {
        let line = self.line(index)
        var rest = count
        for offset in 0..<line.count where line[offset] == 9 {
            rest &-= 1
            if rest == 0 { return line[0..<offset] }
        }
        return line[0..<line.count - 1]
    }

    private static func hash(_ key: Bytes) -> UInt64 {
        var hash: UInt64 = 0
        for index in 0..<key.count { hash = (hash ^ hash &>> 29 ^ UInt64(key[index])) &* 0x9E37_79B9_7F4A_7C15 }
        return hash
    }
}
