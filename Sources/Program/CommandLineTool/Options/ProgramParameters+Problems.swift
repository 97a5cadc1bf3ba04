import ConnectorKit
import JobPlan

extension ProgramParameters {
    /// Returns an error message for each `-D` parameter that no program reads, sorted by name.
    ///
    /// A name that contains a dot, such as `kafka.brokers`, is accepted if a connector knows it.
    ///
    /// `files` contains the names of the programs.
    func problems(
        with given: some Sequence<String>,
        in files: [String],
        isSQL: Bool = false,
        _ console: Console
    ) -> [String] {
        guard self.isComplete else { return [] }
        let unread = given.sorted().filter { !self.names.contains($0) }
        let unknown = ConnectorDefaults.problems(with: unread.filter { $0.contains(".") })
        return unknown
            + unread.filter { !$0.contains(".") }.map { name in
                let place = files.count == 1 ? files[0] : "these programs"
                let nearest = NearestName.of(name, among: self.names).map { "did you mean '\($0)'? " } ?? ""
                let list = self.names.joined(separator: ", ")
                let known =
                    list.isEmpty ? "no parameters are read, so remove it" : "the available parameters are: \(list)"
                let use = isSQL ? "$\(name)" : "(param \"\(name)\")"
                return "cannot use -D \(name)=…: nothing in \(place) reads \(use); \(nearest)\(known)"
            }
    }

    /// Returns the union of this program's parameters and those of another program.
    func merged(with other: ProgramParameters) -> ProgramParameters {
        ProgramParameters(
            names: Set(self.names).union(other.names).sorted(),
            isComplete: self.isComplete && other.isComplete
        )
    }
}
