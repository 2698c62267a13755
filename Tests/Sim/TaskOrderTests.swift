import PatinaCore
import PatinaTasks
import Testing

@Suite struct TaskOrderTests {
    private actor TaskOrderLog {
        let tasks: TaskScheduler
        let order = TaskScheduler.Box<[Int]>([])

        init(_ tasks: TaskScheduler) { self.tasks = tasks }

        nonisolated var unownedExecutor: UnownedSerialExecutor { tasks.executor.asUnownedSerialExecutor() }

        func record(_ task: Int) { order.value?.append(task) }
    }

    /// Debug and optimised builds differ in their hops between actors.
    @Test("tasks: no other task runs while one enters or leaves an actor")
    func noOtherTaskRunsDuringAHop() {
        let tasks = TaskScheduler()
        let log = TaskOrderLog(tasks)
        tasks.begin(now: { .zero }, wake: { _ in })
        for task in 1...2 {
            tasks.start { for _ in 1...3 { await log.record(task) } }
        }
        tasks.wake()
        #expect(log.order.value == [1, 1, 1, 2, 2, 2])
        tasks.end()
    }
}
