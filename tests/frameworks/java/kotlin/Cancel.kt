import dev.fencelock.*
import java.time.Duration
import kotlinx.coroutines.*
import kotlinx.coroutines.future.await

// RECIPE coroutines

val patience: Duration = Duration.ofMinutes(1)
val node: TestNode = TestNode.start()
val client = Client(ClientOptions().endpoints(node.endpoints()).ttl(patience).timeout(patience))

fun stateOf(name: String, wait: Duration = patience) = try {
    client.acquire(name, wait).use { "free" }
} catch (held: LockTimeout) {
    "held"
}

/** Cancels the work when its grant has reached the dispatcher, and before the dispatcher resumes it. */
fun cancelAfterGrant(name: String, work: suspend () -> Unit) {
    val tasks = java.util.concurrent.LinkedBlockingQueue<Runnable>()
    node.hold(name)
    val job = CoroutineScope(java.util.concurrent.Executor(tasks::put).asCoroutineDispatcher()).launch { work() }
    tasks.take().run()
    node.free(name)
    val resumption = tasks.take()
    job.cancel()
    resumption.run()
    check(job.isCompleted)
}

suspend fun errorOf(work: suspend () -> Any) = runCatching { work() }.exceptionOrNull()?.javaClass?.simpleName

/** Whether a block that a closing client has cancelled still has its lock while it cleans up. */
suspend fun closeAtWork() = coroutineScope {
    val own = Client(ClientOptions().endpoints(node.endpoints()).ttl(patience).timeout(patience))
    own.withLock("closing", patience) {
        this@coroutineScope.launch(Dispatchers.IO) { own.close() }
        try {
            delay(patience.toMillis())
        } finally {
            println("while the client closes: " + stateOf("closing", Duration.ofSeconds(1)))
        }
    }
}

/** Ends a block while its child runs. `end` gets the block's caller and the child. */
suspend fun endBesideChild(name: String, end: suspend (Job, Deferred<Unit>) -> Any) = supervisorScope {
    var atChildEnd = "running"
    val caller = async {
        val job = coroutineContext.job
        client.withLock(name, patience) {
            val child = async(start = CoroutineStart.UNDISPATCHED) {
                withContext(NonCancellable) {
                    yield()
                    atChildEnd = withContext(Dispatchers.IO) { stateOf(name, Duration.ofMillis(300)) }
                }
            }
            end(job, child)
        }
    }
    val error = errorOf { caller.await() }
    println("child, $name: $atChildEnd, $error, " + stateOf(name, Duration.ZERO))
}

suspend fun children() = coroutineScope {
    endBesideChild("returned") { _, child -> child }
    endBesideChild("listed") { _, child -> listOf(child) }
    endBesideChild("failed") { _, _ -> error("failed") }
    endBesideChild("cancelled") { caller, child -> caller.cancel(); child.await() }
    endBesideChild("late") { _, _ -> withTimeout(1) { awaitCancellation() } }
    endBesideChild("sibling") { _, _ -> CoroutineScope(currentCoroutineContext()).launch { error("failed") }; 1 }
    lateinit var child: Deferred<Unit>
    val loss = errorOf {
        client.withLock("lost", patience) {
            child = async { delay(patience.toMillis()) }
            node.lose("lost")
            child.await()
        }
    }
    check(child.isCancelled && child.isCompleted)
    println("child, lost: $loss")
}

/** Cancels before the first resumption, then before the second, and so on, until the call ends earlier. */
fun cancelAtEachStep() {
    var last = 0
    do {
        val tasks = java.util.concurrent.LinkedBlockingQueue<Runnable>()
        val job = CoroutineScope(java.util.concurrent.Executor(tasks::put).asCoroutineDispatcher()).launch {
            client.withLock("steps", patience) { launch { yield() } }
        }
        var step = 0
        while (!job.isCompleted) {
            val resumption = tasks.take()
            if (step++ == last)
                job.cancel()
            resumption.run()
        }
        check(stateOf("steps") == "free") { "held after a cancellation at step $last" }
        last++
    } while (job.isCancelled)
}

suspend fun nest(depth: Int): Int =
    if (depth == 0) withContext(Dispatchers.IO) { 0 } else client.withLock("nest/$depth", patience) { nest(depth - 1) + 1 }

fun main() = runBlocking {
    node.hold("waiting")
    launch(start = CoroutineStart.UNDISPATCHED) { client.withLock("waiting", patience) {} }.cancelAndJoin()
    node.free("waiting")
    println("cancelled while waiting: " + stateOf("waiting"))

    cancelAfterGrant("granted") { client.withLock("granted", patience) { println("the work has run") } }
    println("cancelled after the grant: " + stateOf("granted"))

    launch { client.withLock("working", patience) { cancel(); yield() } }.join()
    println("cancelled at work: " + stateOf("working"))

    cancelAfterGrant("bare") { client.acquireAsync("bare", patience, LockOptions()).await().use {} }
    println("control, a bare await: " + stateOf("bare", Duration.ofSeconds(1)))

    println("value: " + client.withLock("valued", patience) { 7 })
    println("options: " + client.withLock("shared", patience, LockOptions().shared()) { it.mode() })
    println("loss: " + errorOf { client.withLock("lost", patience) { node.lose("lost") } })
    println("loss at work: " + errorOf { client.withLock("lost", patience) { node.lose("lost"); awaitCancellation() } })
    println("timeout: " + errorOf { client.withLock("slow", patience) { withTimeout(1) { awaitCancellation() } } })
    println("after an error: " + stateOf("slow", Duration.ZERO))
    for (result in listOf(sequenceOf(1), kotlinx.coroutines.flow.flowOf(1), Job()))
        check(errorOf { client.withLock("lazy", patience) { result } } == "InvalidArgument")
    println("close: " + errorOf { closeAtWork() })
    children()
    cancelAtEachStep()
    println("more locks than Dispatchers.IO has threads: " + nest(70))
    node.close()
}
