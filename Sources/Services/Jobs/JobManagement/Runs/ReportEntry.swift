internal import FoundationEssentials
internal import JobsCore

/// A value that a progress report lists as text among the stream statuses, where earlier releases ignore it.
protocol ReportEntry: Codable {
    static var prefix: String { get }
}

extension BatchStatus: ReportEntry {
    static let prefix = "weir-batch-status 1\n"
}

extension JobStartup: ReportEntry {
    static let prefix = "weir-job-startup "
}

extension ReportEntry {
    var text: String {
        // Encoding strings and numbers cannot fail.
        Self.prefix + String(decoding: (try? JSONEncoder().encode(self)) ?? Data(), as: UTF8.self)
    }

    init?(parsing text: String) {
        guard text.hasPrefix(Self.prefix),
            let entry = try? JSONDecoder().decode(Self.self, from: Data(text.utf8.dropFirst(Self.prefix.utf8.count)))
        else { return nil }
        self = entry
    }
}
