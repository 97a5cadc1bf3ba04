import ArgumentParser
import Platform

/// The option that selects the interpreter of a local run.
struct PythonOption: ParsableArguments {
    @Option(
        help: ArgumentHelp("The interpreter for Python code. (default: $WEIR_PYTHON, or python3)", valueName: "path"),
        completion: .file()
    )
    var python: String?

    /// Applies the option, which happens before the command starts any thread.
    func validate() { if let python { PythonInterpreter.choose(python) } }
}
