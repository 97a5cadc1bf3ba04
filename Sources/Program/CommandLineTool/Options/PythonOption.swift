import ArgumentParser
import Foundation
import Platform

/// The option that selects the interpreter of a local run.
struct PythonOption: ParsableArguments {
    @Option(
        help: ArgumentHelp("The interpreter for Python code. (default: $WEIR_PYTHON, or python3)", valueName: "path"),
        completion: .file()
    )
    var python: String?

    /// Applies the option, which happens before the command starts any thread.
    func validate() {
        // A test runs in the folder of its job, and a link must stay a link to select its virtual environment.
        guard let path = self.python ?? PythonInterpreter.chosen else { return }
        let isRelative: Bool = path.contains("/") && !path.hasPrefix("/")
        PythonInterpreter.choose(isRelative ? "\(FileManager.default.currentDirectoryPath)/\(path)" : path)
    }
}
