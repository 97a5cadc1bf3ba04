import ConnectorCatalog
import FluentSyntax
import LanguageTools
import Platform
import ProgramRuntime
import SQLShell

/// The prompt of `weir eval`, which runs each entry as a program that includes the earlier definitions.
struct EvalPrompt {
    let console: Console
    let options: RunOptions
    let session = PromptSession()

    func run() -> CommandStatus {
        var status = CommandStatus.done
        let names = { self.session.names + HelpTopic.names(in: .fluent) }
        let hasRun = FormPrompt.run(on: self.console, names: names) { entry in
            if ["exit", "quit"].contains(entry), !self.session.names.contains(entry) { return false }
            let ending = self.evaluate(entry)
            if case .stopped(let code) = ending, code != TerminationSignal.interrupt.exitCode { status = ending }
            self.console.flush()
            return status == .done && self.console.outputFailure == nil
        }
        return hasRun ? status : .failed
    }

    private func evaluate(_ entry: String) -> CommandStatus {
        var (options, unchecked) = (self.options, self.options)
        options.replacesActors = options.replacesActors || self.session.hasActors
        // A later entry may read a parameter that this one does not.
        unchecked.parameters = [:]
        let run = RunSession(console: self.console, style: .standard) { [options] file, _, observer in
            let connectors = ConnectorCatalog(defaults: ConnectorDefaults.values(options.parameters))
            let program = LocalProgram(file.program, connectors: connectors, options: options, observer: observer)
            return RunnableProgram(run: { self.session.run(program) }, cancel: program.cancel)
        }
        return run.run(program: { () throws(CheckedFile.Problem) in try self.load(entry) }, options: unchecked)
    }

    private func load(_ entry: String) throws(CheckedFile.Problem) -> CheckedFile {
        let source: SourceFile
        switch ProgramImports.bundle(SourceFile(name: "<prompt>", text: entry)) {
        case .success(let bundle): source = self.session.source(adding: bundle)
        case .failure(let failure):
            throw .wrong(DiagnosticReport(source: failure.source, diagnostics: failure.diagnostics))
        }
        let checked = CheckedFile.check(source, parameters: self.options.parameters)
        // The warnings about earlier entries have already been shown.
        let shown = checked.diagnostics.filter { $0.severity == .error || $0.range.start >= self.session.entryOffset }
        let report = DiagnosticReport(source: source, diagnostics: shown)
        guard let program = checked.program, !report.hasErrors else { throw .wrong(report) }
        return CheckedFile(source: source, program: program, warnings: report)
    }
}
