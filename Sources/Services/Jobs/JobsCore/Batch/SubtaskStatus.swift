/// The metrics of one subtask of an operator, which reveal key skew.
package struct SubtaskStatus: Hashable, Sendable, Codable {
    /// The zero-based index of the subtask within its operator.
    package let number: Int64

    /// The number of records that the subtask has received.
    ///
    /// `busyPercent` is the percentage of time that it was busy over the last few seconds.
    package let records: Int64
    package let bytes: Int64
    package let busyPercent: Int64

    package init(number: Int64, records: Int64, bytes: Int64, busyPercent: Int64) {
        self.number = number
        self.records = records
        self.bytes = bytes
        self.busyPercent = busyPercent
    }

    /// The text form, such as `0:12:345:67`, in the order of the properties.
    var text: String {
        [self.number, self.records, self.bytes, self.busyPercent].map { String($0) }.joined(separator: ":")
    }

    /// Parses the text form, or returns nil if it is malformed.
    init?(parsing text: some StringProtocol) {
        let numbers = text.split(separator: ":").compactMap { Int64($0) }
        guard numbers.count == 4 else { return nil }
        self.init(number: numbers[0], records: numbers[1], bytes: numbers[2], busyPercent: numbers[3])
    }
}

extension OperatorStatus {
    /// The number of subtasks that are reported individually.
    ///
    /// The subtasks with the most input are chosen.
    private static let subtasksLimit = 16

    /// The upper bound on the subtask count in a valid status.
    private static let subtaskCountLimit: Int64 = 1 << 20

    /// The skew threshold: the largest subtask's input as a percentage of the average.
    ///
    /// It applies only once there are `unevenRecords` records in total, or `slowUnevenRecords` for a slow operator.
    private static let unevenPercent: Int64 = 150
    private static let unevenRecords: Int64 = 10_000
    private static let slowUnevenRecords: Int64 = 100

    /// Records the number of subtasks and the metrics of those with the most input.
    package mutating func record(_ subtasks: [SubtaskStatus]) {
        let largest = subtasks.sorted { ($1.records, $0.number) < ($0.records, $1.number) }.prefix(Self.subtasksLimit)
        self.subtaskCount = Int64(subtasks.count)
        self.subtasks = largest.sorted { $0.number < $1.number }
    }

    /// The subtask with the most input and its percentage of the total, or nil if there is no input or no report.
    package var largest: (subtask: Int64, percent: Int64)? {
        guard self.records > 0, let largest = self.subtasks?.max(by: { $0.records < $1.records }) else { return nil }
        let percent = (100 * Double(largest.records) / Double(self.records)).rounded()
        return (largest.number, Int64(min(max(percent, 0), 100)))
    }

    /// The utilisation from which a subtask limits its job.
    static let saturatedPercent: Int64 = 70

    /// The utilisation of the busiest subtask that is reported.
    var busiestPercent: Int64 { max(self.subtasks?.map(\.busyPercent).max() ?? 0, self.busyPercent) }

    /// The subtask with the most input if its share is far above average, or nil if there is no skew.
    package var uneven: (subtask: Int64, percent: Int64)? { self.uneven(after: Self.unevenRecords) }

    /// Like ``uneven``, but a few records suffice for an operator that they keep busy.
    var unevenLoad: (subtask: Int64, percent: Int64)? {
        self.uneven(after: self.busiestPercent >= Self.saturatedPercent ? Self.slowUnevenRecords : Self.unevenRecords)
    }

    private func uneven(after least: Int64) -> (subtask: Int64, percent: Int64)? {
        guard let count = self.subtaskCount, count > 1, self.records >= least, let largest = self.largest,
            largest.percent * count >= Self.unevenPercent
        else { return nil }
        return largest
    }

    // MARK: Text

    /// The text form of the subtask metrics (the subtask count followed by each reported subtask), or nil if there are
    /// none.
    var subtasksText: String? {
        guard let count = self.subtaskCount, let subtasks = self.subtasks else { return nil }
        return ([String(count)] + subtasks.map(\.text)).joined(separator: " ")
    }

    mutating func readSubtasks(_ text: String) {
        let parts = text.split(separator: " ")
        guard let count = parts.first.flatMap({ Int64($0) }), 0...Self.subtaskCountLimit ~= count else { return }
        self.subtaskCount = count
        self.subtasks = parts.dropFirst().prefix(Self.subtasksLimit).compactMap { SubtaskStatus(parsing: $0) }
    }
}
