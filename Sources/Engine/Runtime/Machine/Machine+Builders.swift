internal import FluentSyntax

/// Lists that loops build, and sequences that have no room in memory.
///
/// What a loop makes of all values of a key may be as much as these are. Where a list takes a large part of the record's
/// memory, its elements go to the host, which hands them out again as a stream; to the program both are lists.
extension Machine where Host: ~Copyable {
    @inline(__always)
    mutating func append(_ value: Value, to register: UInt16, _ registers: Registers) throws(Code) {
        let list = registers[register]
        registers[register] =
            list.count == list.builderCapacity ? try self.makeRoom(in: list).appended(value) : list.appended(value)
    }

    /// Shorter lists always stay: an element may be as large as it likes, but then few fit a record anyway.
    private static var keptCountMinimum: Int { 1_024 }

    /// Of a list that has elements elsewhere.
    private static var keptCapacity: Int { 4_096 }

    @inline(never)
    private mutating func makeRoom(in list: Value) throws(Code) -> Value {
        let stream = list.builderStream
        guard stream != nil || self.isLarge(list) else { return try self.workspace.growing(list) }
        guard let number = try self.keep(list.elements, in: stream) else { return try self.workspace.growing(list) }
        // What lies there is in use no longer; a long list would only be in the way.
        let isReused = list.builderCapacity <= Self.keptCapacity
        let room =
            isReused
            ? Value(bits: list.bits, meta: Value.emptyBuilder.meta)
            : try self.workspace.makeBuilder(capacity: Self.keptCapacity)
        room.builderStream = number
        return room
    }

    /// Whether a list would leave others too little memory if it grew.
    private func isLarge(_ list: Value) -> Bool {
        guard list.count >= Self.keptCountMinimum else { return false }
        let grownBytes = self.workspace.builderBytes(capacity: 2 * list.count)
        return self.workspace.arena.usedBytes + grownBytes > self.workspace.limits.memoryBytes / 2
    }

    private mutating func keep(_ elements: Elements, in stream: Int?) throws(Code) -> Int? {
        do throws(EvaluationError) {
            guard let number = try self.host.keep(elements, in: stream) else {
                // Some are elsewhere already, and these can't go there.
                if stream != nil { throw EvaluationError(self.workspace.memoryLimit, at: self.failingRange()) }
                return nil
            }
            return number
        } catch {
            throw error.code
        }
    }

    /// The list that a loop has built, or the stream of what it was.
    mutating func finished(_ list: Value) throws(Code) -> Value {
        guard let stream = list.builderStream else { return list.finishedBuilder }
        _ = try self.keep(list.elements, in: stream)
        do throws(EvaluationError) {
            try self.host.rewind(stream)
        } catch {
            throw error.code
        }
        return Value(.stream, bits: UInt64(stream))
    }
}
