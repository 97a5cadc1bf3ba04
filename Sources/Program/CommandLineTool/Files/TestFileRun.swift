import ConnectorCatalog
import Environment
import FluentSyntax
import Foundation
import JobPlan
import JobTesting
import PathCalls
import Platform
import ProgramRuntime
import TestFiles

/// The run of the tests in one file.
struct TestFileRun {
    /// The maximum size of a file of records.
    private static let recordsBytesLimit = 64 << 20

    let path: String
    let filter: String?
    let timeoutMilliseconds: Int64

    /// Runs the tests, and prints the result of each.
    ///
    /// - Throws: The complete message if the file or one that it names is invalid.
    func results(accepts: Bool, console: Console) throws(ProgramFileError) -> [TestResult] {
        let source: SourceFile
        do {
            source = SourceFile(name: self.path, bytes: try Self.read(self.path, limit: TestFileParser.bytesLimit))
        } catch {
            throw ProgramFileError("error: \(error.message)")
        }
        var tests: [(test: JobTest, job: TestedJob)] = []
        do throws(TestFileError) {
            for test in try TestFileParser.tests(in: source.bytes) where self.filter.map(test.name.contains) ?? true {
                tests.append((try self.withRecords(test), try self.job(of: test, console)))
            }
        } catch {
            throw ProgramFileError(DiagnosticReport(source: source, diagnostics: [error.diagnostic]).text)
        }
        var results = tests.map { self.run($0.test, of: $0.job, in: source, isShown: !accepts, console) }
        guard accepts else { return results }
        do { try self.accept(&results, in: source) } catch { throw ProgramFileError("error: \(error.message)") }
        for result in results { Self.show(result, console) }
        return results
    }

    private func run(
        _ test: JobTest,
        of job: TestedJob,
        in source: SourceFile,
        isShown: Bool,
        _ console: Console
    )
        -> TestResult
    {
        var result = TestResult(test.name, in: source)
        let start = ContinuousClock.Instant.current
        if test.checksNothing {
            result.problems = [
                .init(["the test checks nothing; add 'expect SINK', 'fails with TEXT' or 'succeeds'"], at: test.range)
            ]
        } else {
            let directory = self.resolved(test.directory ?? ".")
            TestRunner.run(test, of: job, in: directory, timeoutMilliseconds: self.timeoutMilliseconds, into: &result)
        }
        result.elapsed = .current - start
        if isShown { Self.show(result, console) }
        return result
    }

    private static func show(_ result: TestResult, _ console: Console) {
        console.write(
            "\(result.problems.isEmpty ? "ok    " : "FAILED") \(PlainText.line("\(result.file.name): \(result.name)"))"
        )
        for line in result.lines { console.write("  " + PlainText.lines(line)) }
        console.flush()
    }

    /// Returns a path that the test file gives relative to its own folder.
    private func resolved(_ name: String) -> String {
        name.hasPrefix("/") ? name : (self.path.lastIndex(of: "/").map { String(self.path[...$0]) } ?? "") + name
    }

    private static func read(_ path: String, limit: Int) throws(ProgramFileError) -> [UInt8] {
        // Opening a pipe would block.
        guard PathCalls.isRegularFile(path) else { throw ProgramFileError("'\(path)' does not exist or is not a file") }
        do { return try WholeFile.read(path, byteLimit: limit) ?? [] } catch { throw ProgramFileError(error) }
    }

    /// Returns the test with the rows and the absolute paths of its files.
    private func withRecords(_ test: JobTest) throws(TestFileError) -> JobTest {
        var test = test
        for (index, step) in test.steps.enumerated() {
            guard var list = step.input ?? step.expectation else { continue }
            for file in list.files.map(self.resolved) {
                let rows: [[UInt8]]
                do { rows = RecordList.rows(of: try Self.read(file, limit: Self.recordsBytesLimit)) } catch {
                    throw TestFileError(error.message, at: step.range)
                }
                for (line, row) in rows.enumerated()
                where list.hasMessages && !(step.input != nil && RecordList.isBlank(row)) {
                    do { _ = try TestMessage(parsing: row, isExpected: step.input == nil) } catch {
                        throw TestFileError(
                            "\(file):\(line + 1): \(error.message)",
                            help: TestMessage.usage,
                            at: step.range
                        )
                    }
                }
                list.rows += rows
            }
            list.files = list.files.map { PathCalls.real(self.resolved($0)) ?? $0 }
            test.steps[index].kind = step.input == nil ? .expect(list) : .input(list)
        }
        return test
    }

    private func job(of test: JobTest, _ console: Console) throws(TestFileError) -> TestedJob {
        let stem = self.path[..<(self.path.lastIndex(of: ".") ?? self.path.endIndex)]
        let paths =
            test.job.map { [self.resolved($0)] } ?? ["\(stem).fl", "\(stem).sql"].filter(PathCalls.isRegularFile)
        guard paths.count == 1 else {
            let message = "\(paths.isEmpty ? "neither" : "both") of '\(stem).fl' and '\(stem).sql' exist"
            throw TestFileError(
                message,
                help: "name the job at the top of the file, as in: job clicks.fl",
                at: test.range
            )
        }
        let (main, job): (SourceFile, TestedJob)
        do { main = try ProgramFile.read(paths[0]) } catch { throw TestFileError(error.message, at: test.range) }
        var problems: [String] = []
        if QueryFile.isSQL(paths[0]) {
            (job, problems) = (.statements(main), QueryFile.problems(with: test.parameters.keys, in: [main], console))
        } else {
            job = Self.checked(main)
        }
        if case .program(let program, _) = job {
            problems = program.parameters.problems(with: test.parameters.keys, in: [main.name], console)
        }
        if let problem = problems.first { throw TestFileError(problem, at: test.range) }
        return job
    }

    /// Checks a program without sampling its sources, which the test replaces.
    private static func checked(_ main: SourceFile) -> TestedJob {
        switch ProgramImports.bundle(main) {
        case .failure(let failure):
            return .invalid(DiagnosticReport(source: failure.source, diagnostics: failure.diagnostics).text)
        case .success(let source):
            let checked = Frontend.check(source, connectors: ConnectorCheck(ConnectorCatalog.standard.declarations))
            if let program = checked.program, !checked.hasErrors { return .program(program, source) }
            return .invalid(DiagnosticReport(source: source, diagnostics: checked.diagnostics).text)
        }
    }

    /// Stores the actual rows of each test whose only problems are differences, and marks that test as passed.
    private func accept(_ results: inout [TestResult], in source: SourceFile) throws(ProgramFileError) {
        let lineEnd: [UInt8] = source.bytes.contains([0x0D, 0x0A]) ? [0x0D, 0x0A] : [0x0A]
        var bytes = source.bytes
        // Later rows are replaced first, so that the positions of earlier ones stay valid.
        for index in results.indices.reversed() where results[index].problems.allSatisfy({ $0.correction != nil }) {
            var remaining: [TestResult.Problem] = []
            for var problem in results[index].problems.reversed() {
                guard let (list, rows) = problem.correction else { continue }
                guard let text = list.text(of: rows, lineEnd: list.files.isEmpty ? lineEnd : [0x0A]) else {
                    problem.lines.append("--accept needs one record on each line, and one file for blank records")
                    remaining.insert(problem, at: 0)
                    continue
                }
                if let file = list.files.first {
                    try FileReplacement.write(text, to: file)
                } else {
                    let isUnended = bytes[list.rowBytes.lowerBound - 1] != 0x0A
                    bytes.replaceSubrange(list.rowBytes, with: (isUnended ? lineEnd : []) + text)
                }
                results[index].notes.insert("accepted the records of \(list.name): \(rows.count)", at: 0)
            }
            results[index].problems = remaining
        }
        if bytes != source.bytes { try FileReplacement.write(bytes, to: self.path) }
    }
}
