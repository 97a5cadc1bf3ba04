internal import FluentSyntax
internal import JobPlan

extension StreamMapStage {
    package mutating func setNotes(_ notes: FunctionNotes?) { self.machine.notes = notes }
}

extension ProcessStage where Store: ~Copyable {
    package mutating func setNotes(_ notes: FunctionNotes?) { self.machine.notes = notes }
}

extension WindowStage {
    package mutating func setNotes(_ notes: FunctionNotes?) { self.emitter.machine.notes = notes }
}

extension CompiledStream {
    /// Whether a function of the stream counts or logs.
    package var hasNotes: Bool { self.graph.uses { $0 == .incrementJobCounter || $0.isLog } }
}
