internal import ActorsCore
internal import CoreTypes
internal import Environment
internal import Platform

/// A file in which each thread records the message that it is handling, so that a restarted process knows which
/// messages were in progress when it crashed.
struct StepMarks: Sendable {
    let history: CrashHistory
    private let path: String
    private let words: MappedWords

    /// The number of words per thread, chosen so that each thread has its own cache line.
    private static let wordsPerThread = 8

    init(of program: String, in directory: String, threadCount: Int) throws(EnvironmentError) {
        let name = program.utf8.map { UInt64($0).hexadecimal(digitCount: 2) }.joined()
        self.path = "\(directory)/steps-\(name)"
        let count = Self.place(of: threadCount)
        let words = try MappedWords(self.path, count: count)
        let history = CrashHistory((0..<count).map { words[$0] })
        for place in 0..<count { words[place] = place < history.messages.count ? history.messages[place] : 0 }
        (self.words, self.history) = (words, history)
    }

    /// Returns the index of the given thread's slot in the file.
    ///
    /// The slots are stored after the crash history.
    private static func place(of thread: Int) -> Int { CrashHistory.messagesLimit + thread * self.wordsPerThread }

    /// Records the number of the message that a thread is handling, or 0 when the thread has finished it.
    func mark(_ message: UInt64, on thread: Int) { self.words[Self.place(of: thread)] = message }

    /// Removes the file after a clean shutdown.
    func remove() {
        try? LocalDisk().remove(self.path)  // a leftover file contains no marks
    }
}
