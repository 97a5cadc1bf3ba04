/// The newest command format version that a node can read, for each service.
package struct ServiceVersions: Hashable, Sendable {
    /// The versions assumed for a node that has not reported any.
    ///
    /// Every release can read version 1 of the jobs and maps services.
    package static let unreported = ServiceVersions(numbers: [NamelessService.jobs: 1, NamelessService.maps: 1])

    private static let numberLimit = 1_000_000

    private var numbers: [String: Int]

    private init(numbers: [String: Int]) { self.numbers = numbers }

    /// Creates the version set for a node that supports the given services.
    package init(of kinds: some Sequence<ServiceKind>) {
        self = .unreported
        for kind in kinds { self.numbers[kind.name] = kind.version }
    }

    /// The version of the given service, or 0 if the node does not support that service.
    package subscript(service: String) -> Int { self.numbers[service] ?? 0 }

    /// Returns the format versions that both nodes can read.
    package func common(with other: ServiceVersions) -> ServiceVersions {
        ServiceVersions(
            numbers: self.numbers.reduce(into: [:]) { common, entry in
                let number = min(entry.value, other[entry.key])
                if number > 0 { common[entry.key] = number }
            }
        )
    }

    // MARK: Text

    private static let separator: Character = "_"

    /// The string form of these versions, such as `data.1_jobs.2`.
    ///
    /// It is empty for ``unreported``. A node stores the string as a label; see ``NodeLabels/saying(_:)``.
    var text: String {
        self.numbers.filter { $0.value > Self.unreported[$0.key] }.sorted { $0.key < $1.key }
            .map { "\($0.key).\($0.value)" }.joined(separator: String(Self.separator))
    }

    /// Parses the format of ``text``, or returns nil if the string is invalid.
    init?(text: String) {
        self = .unreported
        for part in text.split(separator: Self.separator, omittingEmptySubsequences: false) {
            let words = part.split(separator: ".", omittingEmptySubsequences: false).map { String($0) }
            guard words.count == 2, ServiceKind.isName(words[0]), let number = Int(words[1]),
                (1...Self.numberLimit).contains(number)
            else { return nil }
            self.numbers[words[0]] = number
        }
    }
}
