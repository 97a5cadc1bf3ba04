import Testing

/// The context that functions can access in addition to the record: its file, the fields in its folder names, and
/// tables.
@Suite struct SourcePlaceRunTests {
    private let folder: TemporaryFolder

    init() throws {
        self.folder = try TemporaryFolder()
        try self.folder.write(
            #"{"shop":"a","cents":10,"ts":1}"# + "\n" + #"{"shop":"b","cents":5,"ts":2,"day":"own"}"# + "\n",
            to: "in/day=2024-03-01/sales.json"
        )
        try self.folder.write(#"{"shop":"a","cents":7,"ts":3}"# + "\n", to: "in/day=2024-03-02/sales.json")
        try self.folder.write("id,town\na,Ulm\nb,Bonn\n7,Kiel\n", to: "shops.csv")
    }

    private func run(_ text: String, _ arguments: String...) throws -> [String] {
        try self.folder.write(text, to: "job.fl")
        let process = try WeirProcess(["run", "job.fl", "--overwrite"] + arguments, in: self.folder)
        let outcome = try process.wait()
        #expect(outcome.code == 0, "\(outcome.notes)")
        return try self.folder.lines()
    }

    private static func batch(_ map: String, options: String = ":folders true") -> String {
        """
        (define shops (table (distributed-files "shops.csv" :format (csv :header true)) :key :id))
        (define (file-name) (last (split (source-file) "/")))
        (define-mapreduce sales
          :input (distributed-files "in/*/sales.json" :format 'json \(options))
          :output (distributed-path "out")
          :map (lambda (sale) \(map))
        """
    }

    @Test func `the map of a batch job can access the file name and the fields of its folders`() throws {
        let map = "(emit (str (source-file) \" \" (file-name) \" \" (get sale :day)) (get sale :cents)))"

        let lines = try self.run(Self.batch(map))

        let first = "in/day=2024-03-01/sales.json sales.json"
        #expect(
            lines == [
                "\(first) 2024-03-01\t10", "\(first) own\t5", "in/day=2024-03-02/sales.json sales.json 2024-03-02\t7",
            ]
        )
    }

    @Test func `whole records include the fields of folders, and defaults apply without them`() throws {
        let whole = try self.run(Self.batch("(emit (count sale) (to-json sale)))"))
        let without = try self.run(Self.batch("(emit (get sale :day \"none\") 1))", options: ""))

        #expect(whole.contains(#"4\#t{"shop":"a","cents":7,"ts":3,"day":"2024-03-02"}"#))
        #expect(whole.contains(#"4\#t{"shop":"b","cents":5,"ts":2,"day":"own"}"#))
        #expect(without == ["none\t1", "none\t1", "own\t1"])
    }

    @Test func `a stream can group by a field of its folders`() throws {
        let text = """
            (define-stream-processor sales
              :source (distributed-files "in/*/sales.json" :folders true)
              :sink (distributed-path "out")
              :time :ts
              (filter (lambda (sale) (ends-with? (source-file) ".json")))
              (window (tumbling-window 1000) (group-by :day (aggregate :cents (sum :cents)))))
            """

        let lines = try self.run(text)

        let expected = [("2024-03-01", 10), ("2024-03-02", 7), ("own", 5)].map { day, cents in
            #"{"day":"\#(day)","cents":\#(cents),"window-start":0,"window-end":1000}"#
        }
        #expect(lines == expected)
    }

    @Test(arguments: [[], ["--processes", "2"], ["--parallelism", "3"]] as [[String]])
    func `the map and reduce of a batch job can look up values in tables`(arguments: [String]) throws {
        let functions = """
            (emit (get (lookup shops (get sale :shop)) :town) (get sale :cents)))
              :reduce (lambda (town cents) (emit [town (get (lookup shops 7) :town)] (sum cents)))
            """
        try self.folder.write(Self.batch(functions), to: "job.fl")

        let outcome = try WeirProcess(["run", "job.fl"] + arguments, in: self.folder).wait()

        #expect(outcome.code == 0, "\(outcome.notes)")
        #expect(try self.folder.lines() == ["[\"Bonn\",\"Kiel\"]\t5", "[\"Ulm\",\"Kiel\"]\t17"])
    }

    @Test func `a table that cannot be read fails the job, which leaves no output`() throws {
        try self.folder.write("name,town\na,Ulm\n", to: "shops.csv")
        try self.folder.write(Self.batch("(emit (lookup shops 1) 1))"), to: "job.fl")

        let outcome = try WeirProcess(["run", "job.fl"], in: self.folder).wait()

        #expect(outcome.code != 0)
        #expect((self.folder.names(in: "out") ?? []).allSatisfy { !$0.hasPrefix("part-") })
    }
}
