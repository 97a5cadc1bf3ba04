import ArgumentParser
import Environment
import FluentSyntax
import Foundation
import Platform
import TestFiles

/// `weir test [PATH…]`, which runs jobs on the records of their tests.
struct TestCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "test",
        abstract: "Run the tests of jobs, without contacting any other system.",
        discussion: """
            A file NAME.test has tests of the job NAME.fl or NAME.sql. A test gives records to the job's \
            sources, and states what its sinks receive. Records are indented by two spaces:

              test counts the clicks of each page
              input clicks
                {"at": 1000, "page": "/home"}
              advance watermark to 60000
              expect pages ignoring window-start,window-end
                {"page": "/home", "clicks": 1}

            Exits with 0 if all tests have passed, 1 if one has failed, and 2 if a file of tests is invalid \
            or no test was found.
            """
    )

    /// The maximum number of entries that the search for tests visits.
    private static let entryLimit = 1_000_000

    @Argument(
        help: "Files of tests, or folders to search for *.test. (default: the current folder)",
        completion: .file()
    )
    var paths: [String] = []

    @Option(help: ArgumentHelp("Run only the tests whose names contain this text.", valueName: "text"))
    var filter: String?

    @Flag(help: "Replace the expected records with those that the jobs have written.")
    var accept = false

    @OptionGroup var interpreter: PythonOption

    @Option(
        help: ArgumentHelp("Also write the results to this file as JUnit XML.", valueName: "file"),
        completion: .file()
    )
    var junit: String?

    @Option(
        help: ArgumentHelp("Fail a test that takes longer. (default: 60s)", valueName: "time"),
        transform: TimeValue.positive
    )
    var timeout: Int64?

    func perform(_ console: Console) -> CommandStatus {
        var (results, status) = ([TestResult](), CommandStatus.done)
        let paths: [String]
        do { paths = try self.testFiles() } catch { return self.refuse(error.message, console) }
        for path in paths {
            let run = TestFileRun(path: path, filter: self.filter, timeoutMilliseconds: self.timeout ?? 60_000)
            do {
                results += try run.results(accepts: self.accept, console: console)
            } catch {
                console.note(error.message)
                var result = TestResult("the file is valid", in: SourceFile(name: path, bytes: []))
                result.problems = [
                    .init(error.message.split(separator: "\n").map(String.init), at: .init(start: 0, end: 0))
                ]
                results.append(result)
                status = .refused
            }
        }
        guard !results.isEmpty else {
            let reason =
                paths.isEmpty ? "no file ends with .test; 'weir init' creates an example" : "no test matches --filter"
            return self.refuse(reason, console)
        }
        let failedCount = results.count { !$0.problems.isEmpty }
        console.write("\(results.count - failedCount) passed, \(failedCount) failed")
        do {
            if let file = self.junit.map({ URL(filePath: $0) }) {
                try FileManager.default.createDirectory(
                    at: file.deletingLastPathComponent(),
                    withIntermediateDirectories: true
                )
                try Data(TestResult.junit(results).utf8).write(to: file)
            }
        } catch {
            return self.refuse("cannot write '\(self.junit ?? "")': \(error.localizedDescription)", console)
        }
        return status == .done && failedCount > 0 ? .failed : status
    }

    private func refuse(_ message: String, _ console: Console) -> CommandStatus {
        console.note("error: \(message)")
        return .refused
    }

    /// Returns the named files, the tests beside the named jobs, and those in the named folders except hidden ones.
    private func testFiles() throws(ProgramFileError) -> [String] {
        var (found, visitedCount) = ([String](), 0)
        var pending = Array((self.paths.isEmpty ? ["."] : self.paths).map { (path: $0, isNamed: true) }.reversed())
        while let (path, isNamed) = pending.popLast() {
            let type = (try? FileManager.default.attributesOfItem(atPath: path))?[.type] as? FileAttributeType
            guard isNamed || type == .typeDirectory, let names = try? LocalDisk().list(path) else {
                let isJob = isNamed && (path.hasSuffix(".fl") || QueryFile.isSQL(path))
                if isJob { found.append(path[..<(path.lastIndex(of: ".") ?? path.endIndex)] + ".test") }
                if !isJob, isNamed || path.hasSuffix(".test") { found.append(path) }
                continue
            }
            visitedCount += names.count
            guard visitedCount <= Self.entryLimit else {
                throw ProgramFileError(
                    "the search for tests has passed \(Self.entryLimit) files; name a smaller folder"
                )
            }
            let prefix = path == "." ? "" : path.hasSuffix("/") ? path : path + "/"
            pending += names.filter { !$0.hasPrefix(".") }.sorted(by: >).map { (prefix + $0, false) }
        }
        return found
    }
}
