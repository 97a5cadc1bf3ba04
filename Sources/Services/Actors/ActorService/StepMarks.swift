internal import ActorsCore
internal import CoreTypes
internal import Environment
internal import Platform

/// A file in which each thread records the message that it is handling, so that the next process knows which were in
/// progress at a crash.
struct StepMarks: Sendable {
    let history: DeathHistory
    private let path: String
    private let words: MappedWords

    /// The spacing that gives each thread its own cache line.
    private static let wordsPerThread = 8

    init(of program: String, in directory: String, threadCount: Int) throws(EnvironmentError) {
        let name = program.utf8.map { UInt64($0).hexadecimal(digitCount: 2) }.joined()
        self.path = "\(directory)/steps-\(name)"
        let count = Self.place(of: threadCount)
        let words = try MappedWords(self.path, count: count)
        let history = DeathHistory((0..<count).map { words[$0] })
        for place in 0..<count { words[place] = place < history.letters.count ? history.letters[place] : 0 }
        (self.words, self.history) = (words, history)
    }

    /// Returns the index of a thread's word, which comes after the history.
    private static func place(of thread: Int) -> Int { DeathHistory.lettersLimit + thread * self.wordsPerThread }

    /// Records the number of the message that a thread is handling, or 0 when the thread has finished it.
    func mark(_ letter: UInt64, on thread: Int) { self.words[Self.place(of: thread)] = letter }

    /// Removes the file after a clean shutdown.
    func remove() {
        try? LocalDisk().remove(self.path)  // a leftover file contains no marks
    }
}
