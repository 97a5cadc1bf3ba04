internal import FluentSyntax

/// Support for building lists in loops, including lists that do not fit in memory.
///
/// A loop over all values of a key may produce as much data as it reads. If a list uses a large share of the per-record
/// memory limit, its elements are spilled to the host, which returns them as a stream. The program sees a list in both
/// cases.
extension Machine where Host: ~Copyable {
    @inline(__always)
    mutating func append(_ value: Value, to register: UInt16, _ registers: Registers) throws(Code) {
        let list = registers[register]
        registers[register] =
            list.count == list.builderCapacity ? try self.makeCapacity(in: list).appended(value) : list.appended(value)
    }

    /// The capacity of the in-memory buffer for a list that is being spilled to the host.
    private static var keptCapacity: Int { 4_096 }

    @inline(never)
    private mutating func makeCapacity(in list: Value) throws(Code) -> Value {
        let stream = list.builderStream
        guard stream != nil || self.isLarge(list) else { return try self.workspace.growing(list) }
        guard let number = try self.keep(list.elements, in: stream) else { return try self.workspace.growing(list) }
        // The elements have been spilled, so the buffer is free. Reuse it only if it is small.
        let isReused = list.builderCapacity <= Self.keptCapacity
        let builder =
            isReused
            ? Value(bits: list.bits, meta: Value.emptyBuilder.meta)
            : try self.workspace.makeBuilder(capacity: Self.keptCapacity)
        builder.builderStream = number
        return builder
    }

    /// Returns whether growing a list would leave too little memory for other values.
    private func isLarge(_ list: Value) -> Bool {
        guard !list.isShortBuilder else { return false }
        let grownBytes = self.workspace.builderBytes(capacity: 2 * list.count)
        return self.workspace.arena.usedBytes + grownBytes > self.workspace.limits.memoryBytes / 2
    }

    private mutating func keep(_ elements: Elements, in stream: Int?) throws(Code) -> Int? {
        do throws(EvaluationError) {
            guard let number = try self.host.keep(elements, in: stream) else {
                // Part of the list has already been spilled, but the host cannot accept these elements.
                if stream != nil { throw EvaluationError(self.workspace.memoryLimit, at: self.failingRange()) }
                return nil
            }
            return number
        } catch {
            throw error.code
        }
    }

    /// Returns the list that a loop has built, or a stream if its elements were spilled to the host.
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
