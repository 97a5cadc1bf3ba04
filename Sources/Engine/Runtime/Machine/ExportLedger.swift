package import FluentSyntax

/// The size of the values that are being converted to constants, in which a shared part counts at each of its uses.
///
/// Workers receive every use as a copy, so a small value can stand for one that would exhaust a node.
package struct ExportLedger {
    private struct Identity: Hashable {
        let bits: UInt64
        let meta: UInt64
        let depth: Int
    }

    /// The size from which a part is converted only once, so that its constants share their storage.
    private static let sharedBytesMinimum = 1_024

    private let limitBytes: Int
    private let operation: String
    private(set) var byteCount = 0
    private var shared: [Identity: (constant: Constant, byteCount: Int)] = [:]

    /// Creates a ledger for the values that the named operation receives.
    package init(limitBytes: Int, for operation: String) { (self.limitBytes, self.operation) = (limitBytes, operation) }

    /// Adds to the size, and throws if it exceeds the limit.
    mutating func charge(_ byteCount: Int, at range: SourceRange) throws(EvaluationError) {
        self.byteCount += byteCount
        guard self.byteCount > self.limitBytes else { return }
        let reason =
            "the values that are used here take more than \(self.limitBytes >> 20) MiB when each shared part is "
            + "copied; compute the parts where they are needed, or read them with table"
        throw EvaluationError(.invalidArgument(operation: self.operation, reason: reason), at: range)
    }

    /// Adds the size of a text, or of the references that a collection or function holds.
    package mutating func charge(ownBytesOf value: Value, at range: SourceRange) throws(EvaluationError) {
        let stride = MemoryLayout<Value>.stride
        switch value.tag {
        case .string, .symbol, .keyword, .longInteger: try self.charge(value.count, at: range)
        case .list, .set, .function: try self.charge(value.count * stride, at: range)
        case .map: try self.charge(2 * value.count * stride, at: range)
        case .nil, .boolean, .integer, .float, .regex, .builtin, .stream, .handle: break
        }
    }

    /// Returns the constant of a part that has been converted before, and adds its size again.
    mutating func reuse(_ value: Value, depth: Int, at range: SourceRange) throws(EvaluationError) -> Constant? {
        guard let known = self.shared[Identity(bits: value.bits, meta: value.meta, depth: depth)] else { return nil }
        try self.charge(known.byteCount, at: range)
        return known.constant
    }

    mutating func keep(_ constant: Constant, of value: Value, depth: Int, since start: Int) {
        guard self.byteCount - start >= Self.sharedBytesMinimum else { return }
        self.shared[Identity(bits: value.bits, meta: value.meta, depth: depth)] = (constant, self.byteCount - start)
    }
}
