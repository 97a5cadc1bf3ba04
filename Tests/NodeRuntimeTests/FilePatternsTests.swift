import ConnectorCatalog
import ConnectorKit
import CoreTypes
import FluentSyntax
import JobsCore
import Testing

@testable import JobExecution
@testable import JobManagement
@testable import NodeRuntime
@testable import ProgramRuntime

@Suite struct FilePatternsTests {
    static func input(_ patterns: [String], isRecursive: Bool? = nil) -> FilePatterns {
        let options = isRecursive.map { ["recursive": SettingValue.boolean($0)] } ?? [:]
        let call = ConnectorSettings(
            name: "distributed-files",
            arguments: patterns.map { .string($0) },
            options: options
        )
        guard let input = FilePatterns(call) else { preconditionFailure("the call must describe files") }
        return input
    }

    private static func inputs(of text: String, _ parameters: [String: String] = [:]) -> [FilePatterns] {
        let catalog = ConnectorCatalog.standard
        let runtime = RuntimeConfiguration(connectors: { _ in catalog }, checking: ConnectorCheck(catalog.declarations))
        return runtime.files(of: JobSubmission(name: "test.fl", source: Array(text.utf8), parameters: parameters))
            .inputs
    }

    private static func job(_ name: String, reads input: String, writes output: String) -> String {
        """
        (define-mapreduce \(name)
          :input (distributed-files \(input))
          :output (distributed-path "\(output)")
          :map (lambda (line) (emit line 1)))

        """
    }

    @Test func `the inputs of a program are determined from its parameters before it runs`() {
        let text = Self.job("count", reads: #"(param "in") "/more" :recursive true"#, writes: "/out")

        let inputs = Self.inputs(of: text, ["in": "/data/*.txt"])

        #expect(inputs == ["/data/*.txt", "/more"].map { Self.input([$0], isRecursive: true) })
    }

    @Test func `the output of another job of the program is not treated as an input`() {
        let first = Self.job("first", reads: #""/data""#, writes: "/between")
        let second = Self.job("second", reads: #""/between/part-*" "/between-2""#, writes: "/out")

        let inputs = Self.inputs(of: first + second + "(submit-job first)")

        #expect(inputs == [Self.input(["/data"]), Self.input(["/between-2"])])
    }

    @Test func `different spellings of a directory are equivalent`() {
        let input = Self.input(["/a/./b//part-*", "/a/b", "a/b/c", "/a/bc"])

        #expect(input.within("/a/b/") == Self.input(["/a/./b//part-*", "/a/b"]))
        #expect(input.without(directories: ["/a/b", "./a"]) == Self.input(["/a/bc"]))
        #expect(input.within("/x") == nil)
    }

    @Test func `inspecting a program submits no job and finds the jobs defined after a submission`() {
        let first = Self.job("first", reads: #""/data""#, writes: "/between")
        let second = Self.job("second", reads: #""/more""#, writes: "/out")
        let definitions =
            "(define handle (submit-job first)) (define count (cluster:node-count)) (define two (+ count 1))"
        let unknown = Self.job("third", reads: #"(str "/data-" two)"#, writes: "/third")

        let inputs = Self.inputs(of: first + definitions + unknown + second)

        #expect(inputs == [Self.input(["/data"]), Self.input(["/more"])])
    }

    @Test func `a stream reads the files of each of its sources`() {
        let text = """
            (define-stream-processor clicks
              :source (union (distributed-files "/old") (generate :records 5 :format 'json))
              :sink (distributed-path "/out")
              :time :time
              (filter (lambda (click) true)))
            """

        #expect(Self.inputs(of: text) == [Self.input(["/old"])])
    }

    @Test func `a program whose definitions fail has no known input`() {
        let text = Self.job("count", reads: #"(param "in")"#, writes: "/out")

        #expect(Self.inputs(of: text).isEmpty)
    }

    @Test func `a sample of many files spans the first to the last and uses the last split of each`() {
        let splits = (0..<3_000).map { number in
            Split(
                id: SplitID(rawValue: number),
                resource: "/data/\(number / 2)",
                start: Int64(number % 2),
                end: Int64(number % 2 + 1),
                weightBytes: 1
            )
        }

        let sample = FileSurvey.sample(of: splits)

        #expect(sample.count == 256)
        #expect(sample.first?.resource == "/data/0" && sample.last?.resource == "/data/1499")
        #expect(sample.allSatisfy { $0.end == 2 })
        #expect(Set(sample.map(\.resource)).count == sample.count)
        #expect(FileSurvey.sample(of: []).isEmpty)
        #expect(FileSurvey.sample(of: Array(splits.prefix(2))).map(\.id) == [SplitID(rawValue: 1)])
    }
}
