/// The built-in constructors of sources and sinks.
enum ConnectorName: String, CaseIterable {
    case distributedFiles = "distributed-files"
    case distributedPath = "distributed-path"
    case stdin
    case stdout
    case generate
    case kafkaStream = "kafka-stream"
    case kafkaTopic = "kafka-topic"
    case httpSink = "http-sink"
    /// A union of several sources into one stream.
    case union
    /// A lookup table of a source's records, indexed by a field.
    case table

    /// A description and an example of the first argument, or nil if none is required.
    var place: (noun: String, example: String)? {
        switch self {
        case .distributedFiles, .distributedPath: ("a path", "\"/data/…\"")
        case .kafkaStream, .kafkaTopic: ("a topic", "\"events\"")
        case .httpSink: ("a URL", "\"https://example.com/events\"")
        case .stdin, .stdout, .generate, .union, .table: nil
        }
    }

    var traits: CallTraits {
        switch self {
        case .distributedFiles: [.files, .lookup]
        case .distributedPath: .files
        case .stdin, .stdout: .console
        case .kafkaStream, .kafkaTopic: [.unbounded, .messages, .upserts]
        case .httpSink: [.jsonRecords, .secretURL]
        case .generate, .union, .table: []
        }
    }

    var usage: String {
        switch self {
        case .stdin, .stdout, .generate: "(\(self.rawValue))"
        case .union: "(union SOURCE…)"
        case .table: "(table SOURCE :key :field)"
        case .distributedFiles, .distributedPath, .kafkaStream, .kafkaTopic, .httpSink: "(\(self.rawValue) …)"
        }
    }

    /// Whether a job can read from the connector.
    var isSource: Bool {
        switch self {
        case .distributedFiles, .stdin, .generate, .kafkaStream, .kafkaTopic, .union: true
        case .distributedPath, .stdout, .httpSink, .table: false
        }
    }

    /// Whether a batch job can read from the connector.
    var isBatchSource: Bool { self.isSource && self != .union }

    /// Whether the connector is an unbounded topic.
    ///
    /// A lookup table that is built from a topic contains the records that exist when the stream starts.
    var isTopic: Bool { self == .kafkaStream || self == .kafkaTopic }

    var isSink: Bool {
        switch self {
        case .distributedPath, .stdout, .kafkaStream, .kafkaTopic, .httpSink: true
        case .distributedFiles, .stdin, .generate, .union, .table: false
        }
    }
}
