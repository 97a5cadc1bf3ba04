import Testing

/// The semantics of `(count …)` in the windows of a processor.
@Suite struct CountedRecordsTests {
    private let folder: TemporaryFolder

    init() throws {
        self.folder = try TemporaryFolder()
        let lines = [
            #"{"ts":1,"price":5,"ok":false}"#, #"{"ts":2,"price":50,"ok":true}"#, #"{"ts":3,"price":7}"#,
        ]
        try self.folder.write(lines.map { $0 + "\n" }.joined(), to: "in.jsonl")
    }

    private func run(_ aggregates: String) throws -> [String] {
        let text = """
            (define (cheap bid) (< (get bid :price) 10))
            (define-stream-processor bids
              :source (distributed-files "in.jsonl")
              :sink (distributed-path "out")
              :time :ts
              (window (tumbling-window 1000) (group-by (lambda (bid) "all") (aggregate \(aggregates)))))
            """
        try self.folder.write(text, to: "job.fl")
        let outcome = try self.folder.run("--parallelism", "1")
        #expect(outcome.code == 0, "\(outcome.notes)")
        return try self.folder.lines()
    }

    @Test func `count treats a function as a condition and counts a field if it is not nil`() throws {
        let lines = try self.run(
            """
            :all (count) :cheap (count (lambda (bid) (< (get bid :price) 10))) :known (count :ok)
            :named (count cheap) :holds (collect cheap) :missing (count (lambda (bid) (nil? (get bid :ok))))
            """
        )

        let counts = #""all":3,"cheap":2,"known":2,"named":2,"holds":[true,false,true],"missing":1"#
        #expect(lines == [#"{"key":"all",\#(counts),"window-start":0,"window-end":1000}"#])
    }
}
