/// The metrics of one operator of a stream or batch job, which show which operator is the bottleneck.
package struct OperatorStatus: Hashable, Sendable, Codable {
    package var name: String

    /// The number of records received since the stream was last started.
    package var records: Int64
    package var bytes: Int64

    /// The percentage of time that the subtasks were busy over the last few seconds.
    ///
    /// `pressurePercent` is the percentage of time that they waited for downstream subtasks or a sink.
    package var busyPercent: Int64
    package var pressurePercent: Int64

    /// The operator's watermark in milliseconds since 1970, or nil if it has none.
    package var watermark: Int64?

    /// The number of subtasks, or nil if it is not reported.
    ///
    /// `subtasks` lists those that received the most input, sorted by number.
    package internal(set) var subtaskCount: Int64?
    package internal(set) var subtasks: [SubtaskStatus]?

    /// The indexes of the operators whose output this one consumes.
    ///
    /// This field and the following ones are reported only for the stages of a batch graph, such as a SQL query.
    package var inputs: [Int]?
    package var readsSplits: Bool?

    /// The number of records that were emitted for later stages or written to a sink.
    package var outputRecords: Int64?

    /// The total busy time of the subtasks.
    package var busyMicroseconds: Int64?
    package var spilledBytes: Int64?

    package init(
        name: String,
        records: Int64,
        bytes: Int64,
        busyPercent: Int64,
        pressurePercent: Int64,
        watermark: Int64?
    ) {
        self.name = name
        self.records = records
        self.bytes = bytes
        self.busyPercent = busyPercent
        self.pressurePercent = pressurePercent
        self.watermark = watermark
    }

    // MARK: Text

    /// The text form, which lists the numbers followed by the name.
    var text: String {
        let numbers = [self.records, self.bytes, self.busyPercent, self.pressurePercent].map { String($0) }
        return (numbers + [self.watermark.map { String($0) } ?? "-", self.name]).joined(separator: " ")
    }

    /// Parses the text form, or returns nil if it is malformed.
    init?(parsing text: some StringProtocol) {
        let parts = text.split(separator: " ", maxSplits: 5)
        guard parts.count == 6 else { return nil }
        let numbers = parts.prefix(4).compactMap { Int64($0) }
        guard numbers.count == 4 else { return nil }
        self.init(
            name: String(parts[5]),
            records: numbers[0],
            bytes: numbers[1],
            busyPercent: numbers[2],
            pressurePercent: numbers[3],
            watermark: Int64(parts[4])
        )
    }
}
