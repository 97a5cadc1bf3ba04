/// The choice of the Python interpreter, which child processes inherit through the environment.
package enum PythonInterpreter {
    private static let pathVariable: String = "WEIR_PYTHON"
    private static let nodeVariable: String = "WEIR_PYTHON_NODE"

    /// Selects the interpreter of a local run; no other thread may be running.
    package static func choose(_ path: String) { ProcessEnvironment.set(self.pathVariable, to: path) }

    /// Makes a node and its workers use only the given interpreter, or none; no other thread may be running.
    package static func restrict(to path: String?, onNode name: String) {
        self.choose(path ?? "")
        ProcessEnvironment.set(self.nodeVariable, to: name)
    }

    package static var chosen: String? { ProcessEnvironment.value(self.pathVariable) }
    package static var isChosen: Bool { self.chosen != nil }

    /// The address of the node to which this process belongs, or nil in a local run.
    package static var node: String? { ProcessEnvironment.value(self.nodeVariable) }
}
