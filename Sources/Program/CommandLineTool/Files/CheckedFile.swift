import ConnectorCatalog
import FluentSyntax
import JobPlan
import ProgramRuntime

/// A program that has been read and has passed the static checks.
struct CheckedFile: Sendable {
    let source: SourceFile
    let program: Program

    /// The warnings that the checks produced.
    let warnings: DiagnosticReport

    /// The reason why a program could not be loaded.
    enum Problem: Error, Sendable {
        case unreadable(ProgramFileError)
        case wrong(DiagnosticReport)
    }

    /// Reads and checks a program.
    ///
    /// `parameters` are the parameters from the command line.
    static func load(_ path: String, parameters: [String: String] = [:]) throws(Problem) -> CheckedFile {
        do {
            return try self.load(ProgramFile.read(path), parameters: parameters)
        } catch let error as ProgramFileError {
            throw .unreadable(error)
        } catch let problem as Problem {
            throw problem
        } catch {
            preconditionFailure("no other error type is thrown")
        }
    }

    static func load(_ source: SourceFile, parameters: [String: String] = [:]) throws(Problem) -> CheckedFile {
        let (source, checked) = Self.bundleAndCheck(source, parameters: parameters)
        let report = DiagnosticReport(source: source, diagnostics: checked.diagnostics)
        guard let program = checked.program, !report.hasErrors else { throw .wrong(report) }
        return CheckedFile(source: source, program: program, warnings: report)
    }

    /// Bundles a program with its imports and checks the result.
    ///
    /// Positions in the diagnostics refer to the returned source text.
    static func bundleAndCheck(
        _ main: SourceFile,
        defaults: [String: String]? = nil,
        parameters: [String: String]
    ) -> (source: SourceFile, checked: CheckedProgram) {
        switch ProgramImports.bundle(main) {
        case .success(let source):
            (source, Self.check(source, defaults: defaults, parameters: parameters, readsRemoteFiles: defaults != nil))
        case .failure(let failure): (failure.source, CheckedProgram(program: nil, diagnostics: failure.diagnostics))
        }
    }

    /// Checks a program, including its calls to the connectors of this build.
    ///
    /// `defaults` holds the connector settings that a run would receive, and is used to warn about missing settings. If
    /// it is nil, missing settings are reported only at run time.
    static func check(
        _ source: SourceFile,
        defaults: [String: String]? = nil,
        parameters: [String: String] = [:],
        readsRemoteFiles: Bool = false
    ) -> CheckedProgram {
        let names = defaults.map { Set($0.keys) }
        let checked = Frontend.check(
            source,
            connectors: ConnectorCheck(ConnectorCatalog.standard.declarations, defaults: names)
        )
        guard let program = checked.program else { return checked }
        // A program that is submitted may read a bucket that only the nodes can reach.
        let sampler = SourceSampler(ConnectorCatalog(defaults: defaults ?? [:]), readsRemoteFiles: readsRemoteFiles)
        let mistakes =
            program.mistakes + program.mistakenFields(sampling: sampler, parameters: parameters)
            + ProgramTimeZones.problems(in: program)
        let diagnostics = (checked.diagnostics + mistakes).sorted { $0.range.start < $1.range.start }
        return CheckedProgram(program: program, diagnostics: diagnostics)
    }

    /// Loads a program like ``load(_:)`` and prints any errors and warnings.
    static func load(_ path: String, parameters: [String: String] = [:], console: Console) -> CheckedFile? {
        do {
            let file = try self.load(path, parameters: parameters)
            if !file.warnings.diagnostics.isEmpty { console.note(file.warnings.text) }
            return file
        } catch {
            error.show(console)
            return nil
        }
    }
}

extension CheckedFile.Problem {
    func show(_ console: Console) {
        switch self {
        case .unreadable(let error): console.note("error: \(error.message)")
        case .wrong(let report): console.note(report.text)
        }
    }
}
