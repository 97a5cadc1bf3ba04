package import FluentSyntax

extension JobDataAccess {
    /// Creates an accessor through which a job's functions use eventually consistent data.
    ///
    /// `store` is called when a collection is first used.
    package init(eventual store: @escaping @Sendable () -> Result<any EventualStore, EvaluationError.Code>) {
        self.init { JobEventualCalls($0, store) }
    }
}

private final class JobEventualCalls: JobDataCalls {
    private let references: [DataReference]
    private let store: () -> Result<any EventualStore, EvaluationError.Code>
    private var handles: [EventualHandle?]
    private var calls = EventualCalls()

    init(_ references: [DataReference], _ store: @escaping () -> Result<any EventualStore, EvaluationError.Code>) {
        (self.references, self.store) = (references, store)
        self.handles = Array(repeating: nil, count: references.count)
    }

    func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value? {
        guard let first = unsafe arguments.first, first.dataForm != nil, first.bits < self.handles.count,
            builtin.dataForm != nil
        else { return nil }
        let index = Int(first.bits)
        if self.handles[index] == nil, let collection = self.references[index].eventual {
            do throws(EvaluationError.Code) {
                self.handles[index] = try EventualHandle(collection, in: try self.store().get())
            } catch {
                throw EvaluationError(error, at: range)
            }
        }
        guard let handle = self.handles[index] else { return nil }
        return try unsafe self.calls.perform(builtin, arguments, on: handle, at: range, in: &arena)
    }
}
