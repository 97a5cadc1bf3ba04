import ActorSimulation
import CoreTypes
import JobPlan
import ProgramRuntime
import WireFormat

/// The result of simulating a program with actors, as text or JSON.
struct ActorStoryReport {
    let path: String
    let search: ProgramSimulation.Search

    /// The condition of each invariant, by name.
    let conditions: [String: String]

    /// The flags needed to reproduce a run, each preceded by a space.
    var flags = ""

    // MARK: Text

    var text: String {
        guard let finding = self.search.finding else { return self.praise }
        let when =
            finding.seed == nil
            ? ", though nothing disturbs it. What happened:"
            : " in run \(self.search.runCount). The shortest way there:"
        var lines = [finding.failure.title + when, ""]
        for (number, event) in finding.story.enumerated() {
            let place = "\(number + 1)"
            lines.append(String(repeating: " ", count: max(0, 4 - place.count)) + "\(place)  \(event.text)")
            lines += event.details.map { "        \($0)" }
        }
        lines.append("")
        lines += self.end(of: finding.failure).split(separator: "\n").map { "      \($0)" }
        if let seed = finding.seed {
            lines += ["", "again: weir sim \(self.path) --seed \(seed) --runs 1\(self.flags)"]
        }
        return lines.joined(separator: "\n") + "\n"
    }

    private var praise: String {
        var text = "\(self.search.runCount) runs, and nothing went wrong\n"
        if let refusal = self.search.refusal {
            text = "\(self.search.runCount) runs, and no invariant broke\n"
            text += "in \(self.search.refusalCount) of them a message failed; the first: \(refusal)\n"
        }
        if self.search.failsEveryRun {
            text +=
                "error: the simulation fails because a message failed in every run; fix its clause, or catch the error\n"
        }
        guard self.search.cutCount > 0 else { return text }
        let count = self.search.cutCount == self.search.runCount ? "all" : "\(self.search.cutCount)"
        return text + "\(count) of them were ended after \(SimulatedActors.changesLimit) changes: the program goes on\n"
    }

    /// Returns a description of the state at the end of the failing run.
    private func end(of failure: SimulatedActors.Failure) -> String {
        switch failure {
        case .broken(let invariant, nil):
            let words = (self.conditions[invariant] ?? invariant).split { $0.isWhitespace }
            return "now this is false: \(words.joined(separator: " "))"
        case .broken(_, let reason?), .program(let reason): return reason
        case .endless(_, let steps):
            return
                "after \(Quantity.exact(steps)) steps it hasn't come to an end: is there an endless loop or recursion?"
        case .stuck: return "now the program waits for an answer, and nobody has anything to do"
        }
    }

    // MARK: JSON

    var document: JSONValue {
        let finding = self.search.finding
        return .object([
            .init("runs", .integer(Int64(self.search.runCount))),
            .init("endedRuns", .integer(Int64(self.search.cutCount))),
            .init("runsWithFailedMessages", .integer(Int64(self.search.refusalCount))),
            .init(
                "failure",
                .text(finding?.failure.title ?? (self.search.failsEveryRun ? "a message failed in every run" : nil))
            ),
            .init("reason", .text(finding.map { self.end(of: $0.failure) })),
            .init("seed", finding?.seed.map { .integer(Int64(bitPattern: $0)) } ?? .null),
            .init("story", .array((finding?.story ?? []).map(Self.document))),
        ])
    }

    private static func document(_ event: ActorStory.Event) -> JSONValue {
        .object([
            .init("text", .string(event.text)),
            .init("details", .array(event.details.map { .string($0) })),
        ])
    }
}

extension SimulatedActors.Failure {
    /// A short description of the failure.
    fileprivate var title: String {
        switch self {
        case .broken(let invariant, nil): "\(invariant) doesn't hold"
        case .broken(let invariant, _): "\(invariant) can't be checked"
        case .stuck: "the program waits for ever"
        case .program: "the program fails"
        case .endless(let actor, _): "\(actor) works for ever on a message"
        }
    }
}
