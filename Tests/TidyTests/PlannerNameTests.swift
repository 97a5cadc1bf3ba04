import Testing

/// Checks that planners decide by the declared traits of connectors and formats, and not by their names.
@Suite struct PlannerNameTests {
    static let planners = [
        "JobPlan", "QueryPlan", "StreamPlanning", "StreamQuery", "StreamFormats", "QueryExecution", "StreamingSQL",
    ]

    /// The starts of string literals that name a connector, or a format that the engine does not implement itself.
    static let literals = [
        "kafka", "upsert-kafka", "distributed-files", "distributed-path", "distributed-map", "files\"", "filesystem",
        "stdin\"", "stdout\"", "blackhole", "http\"", "http-sink", "generate\"", "postgres-", "postgres\"", "s3",
        "iceberg",
        "parquet", "avro", "protobuf",
    ].map { "\"" + $0 }

    @Test(arguments: Self.planners)
    func `a planner names no connector or format`(_ target: String) throws {
        let files = try SourceFile.swift(in: ["Sources"]).filter { $0.path.has("/\(target)/") }

        let naming = files.flatMap(\.lines).filter { line in
            Self.literals.contains { line.text.has($0) && !line.comment.has($0) }
                || ["Kafka", "Parquet", "Avro", "Protobuf", "Iceberg"].contains(where: line.code.has)
        }

        #expect(!files.isEmpty)
        #expect(naming.filter { !$0.comment.has("tidy:allow ") }.map { "\($0.path):\($0.number)" } == [])
    }
}
