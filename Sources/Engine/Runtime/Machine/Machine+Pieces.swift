/// A fast path for loops that only emit the tokens of a split string.
extension Machine where Host: ~Copyable {
    /// Runs a tokenise-and-emit loop natively, bypassing the interpreter.
    ///
    /// The loop must split on a single character class and emit each token with the same scalar value.
    ///
    /// The machine is at the loop's `splitAgain` both before and after the call, with fewer tokens left. The regular
    /// instructions handle long or empty tokens, the end of the text, a full buffer and an exhausted step budget.
    @inline(never)
    mutating func emitPieces(_ i: Instruction, _ value: Value, _ registers: Registers) {
        let separator = registers[i.a, 2]
        guard separator.has(.integer), value.isScalar, self.workspace.arena.usedBytes <= self.collectionThreshold else {
            return
        }
        let text = registers[i.a].text
        let keys = unsafe self.pairCursor.pointee.keys
        let values = unsafe self.pairCursor.pointee.values
        let first = unsafe self.pairCursor.pointee.count
        let limit = unsafe min(self.pairCursor.pointee.limit, first &+ max(self.workspace.stepsLeft, 0))
        var count = first
        var start = Int(registers[i.a, 1].integer)
        var separators = registers[i.a, 3].bits
        var window = registers[i.a, 3].count
        while true {
            while separators != 0, count < limit {
                let end = window &+ separators.trailingZeroBitCount
                let address = unsafe text.start + start
                let bits = UInt64(UInt(bitPattern: address))
                guard UInt(bitPattern: end &- start &- 1) < UInt(KeyWords.inlineLimit), KeyWords.canRead(bits) else {
                    break
                }
                unsafe keys[count] = KeyWords(short: address, count: end &- start, kind: KeyKind.shortText)
                unsafe values[count] = value
                count &+= 1
                start = end &+ 1
                separators &= separators &- 1
            }
            guard separators == 0, window &+ Registers.windowBytes <= text.count else { break }
            window &+= Registers.windowBytes
            separators = Registers.separators(of: separator.regexRecord, in: text, at: window)
        }
        registers[i.a, 1] = Value(Int64(start))
        registers[i.a, 3] = Value(.integer, bits: separators, count: window)
        unsafe self.pairCursor.pointee.count = count
        self.workspace.countUnchecked(count &- first)
    }
}
