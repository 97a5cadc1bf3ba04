internal import Engine
internal import FluentSyntax
internal import JobPlan

/// An object outside the virtual machine that a program value refers to.
enum ProgramHandle {
    /// A job, and the arguments of its call if it has parameters.
    case definition(ProgramDefinition, arguments: Constant? = nil)
    case connector(ConnectorCall)
    case job(RunningJob)
    /// A Raft node, identified by its index in ``ClusterForms/raftNodes``.
    case raftNode(Int)
    case data(DataReference, ConnectorCall)
}

/// The table of handles created during one evaluation of a program.
///
/// Isolation: the thread of the program.
final class ProgramHandles {
    private var handles: [ProgramHandle] = []

    /// The handles that have been created for maps, queues and locks.
    ///
    /// A program that refers to the same map, queue or lock repeatedly always gets the same handle.
    private var dataHandles: [DataReference: Value] = [:]

    /// Whether a handle is exported as a call that returns it again, which is how a prompt keeps it between entries.
    var exportsNumbers = false

    /// The name of that call, which a program cannot contain.
    private static let numberedCall = "#handle"

    func add(_ handle: ProgramHandle) -> Value {
        self.handles.append(handle)
        return Value(.handle, bits: UInt64(self.handles.count - 1))
    }

    /// The object that a value refers to, or nil if the value is not a handle.
    subscript(value: Value) -> ProgramHandle? {
        value.tag == .handle && self.handles.indices.contains(Int(value.bits)) ? self.handles[Int(value.bits)] : nil
    }

    /// The limits on the size and the nesting of the arguments of one source or sink.
    private static let argumentBytesLimit = 32 << 20
    private static let argumentDepthLimit = 128

    func makeConnector(
        _ call: ConnectorEvaluation,
        at range: SourceRange
    ) throws(EvaluationError) -> Value {
        if call.name == Self.numberedCall, let number = call.arguments.first?.bits {
            guard case .data(let reference, _) = self.handles[Int(number)] else { return Value(.handle, bits: number) }
            return self.dataHandles[reference] ?? .nil
        }
        var ledger = ExportLedger(limitBytes: Self.argumentBytesLimit, for: call.name)
        var arguments: [Constant] = []
        for value in call.arguments {
            arguments.append(try self.constant(of: value, in: call.name, at: range, depth: 0, &ledger))
        }
        var options: [ConnectorOption] = []
        for option in call.options {
            options.append(
                ConnectorOption(
                    name: option.name,
                    value: try self.constant(of: option.value, in: call.name, at: range, depth: 0, &ledger)
                )
            )
        }
        let constructed = ConnectorCall(name: call.name, arguments: arguments, options: options, range: range)
        guard let form = DataForm(rawValue: call.name) else { return self.add(.connector(constructed)) }
        let reference = try DataReference(form, constructed)
        if let known = self.dataHandles[reference] { return known }
        let handle = Value(form, handle: Int(self.add(.data(reference, constructed)).bits))
        self.dataHandles[reference] = handle
        return handle
    }

    /// Returns the map, queue or lock that a value refers to, or nil if it refers to none.
    func dataReference(_ value: Value) -> DataReference? {
        guard value.dataForm != nil, case .data(let reference, _) = self.handles[Int(value.bits)] else { return nil }
        return reference
    }

    private func constant(
        of value: Value,
        in name: String,
        at range: SourceRange,
        depth: Int,
        _ ledger: inout ExportLedger
    ) throws(EvaluationError) -> Constant {
        guard depth <= Self.argumentDepthLimit else {
            throw EvaluationError(.invalidArgument(operation: name, reason: "a value is nested too deeply"), at: range)
        }
        try ledger.charge(ownBytesOf: value, at: range)
        switch value.tag {
        case .nil: return .nil
        case .boolean: return .boolean(value.bits != 0)
        case .integer: return .integer(value.integer)
        case .longInteger: return .longInteger(value.text.string)
        case .float: return .float(value.float)
        case .string: return .string(value.text.array)
        case .symbol: return .symbol(value.text.string)
        case .keyword: return .keyword(value.text.string)
        case .list:
            var elements: [Constant] = []
            for index in 0..<value.count {
                elements.append(
                    try self.constant(of: value.elements[index], in: name, at: range, depth: depth + 1, &ledger)
                )
            }
            return .list(elements)
        case .map:
            var entries: [ConstantEntry] = []
            for index in 0..<value.count {
                let key = try self.constant(of: value.pairs[2 * index], in: name, at: range, depth: depth + 1, &ledger)
                let element = try self.constant(
                    of: value.pairs[2 * index + 1],
                    in: name,
                    at: range,
                    depth: depth + 1,
                    &ledger
                )
                entries.append(ConstantEntry(key, element))
            }
            return .map(entries)
        case .handle:
            if let constant = self.constant(ofHandle: Int(value.bits)) { return constant }
        case .set, .function, .regex, .builtin, .stream: break
        }
        throw EvaluationError(
            .typeMismatch(operation: name, expected: "strings, numbers, lists or maps", found: value.tag.typeName),
            at: range
        )
    }

    func constant(ofHandle handle: Int) -> Constant? {
        guard self.handles.indices.contains(handle) else { return nil }
        switch self.handles[handle] {
        // The index of a Raft node is valid only in one evaluation.
        case .raftNode: return nil
        case _ where self.exportsNumbers:
            let (number, nowhere) = (Constant.integer(Int64(handle)), SourceRange(start: 0, end: 0))
            return .connector(ConnectorCall(name: Self.numberedCall, arguments: [number], options: [], range: nowhere))
        case .connector(let call), .data(_, let call): return .connector(call)
        default: return nil
        }
    }
}
