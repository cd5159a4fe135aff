package startup // For SilentFormsTest. It is compiled for two versions of the language, in two packages.

import dev.fencelock.spring.Locked
import dev.fencelock.spring.LockedMethods
import java.util.function.Function
import org.springframework.beans.factory.annotation.Autowired
import org.springframework.context.annotation.Bean
import org.springframework.context.annotation.Lazy
import org.springframework.transaction.annotation.Transactional

@JvmInline value class OrderId(val value: Long)

@Transactional
open class ValueClass : Function<Long, OrderId> {
    @Locked(name = ["a"], waitFor = "1m") override fun apply(id: Long) = OrderId(LockedMethods.currentLock().token())
}

@Transactional
open class NamedValueClass : Function<OrderId, Long> {
    @Locked(name = ["a/{id}"], waitFor = "1m") override fun apply(id: OrderId) = 1L
}

@Transactional
open class Generic : Function<Long, Long> {
    @Locked(name = ["a/{id}"], waitFor = "1m") override fun apply(id: Long) = 1L
}

@Transactional
open class InlinedOnThis {
    @Locked(name = ["a"], waitFor = "1m") open fun work(id: Long) = id
    open fun all() = listOf(1L, 2L).sortedBy { work(it) }
}

@Transactional
open class InlinedOnProxy {
    @Autowired @Lazy lateinit var self: InlinedOnProxy
    @Locked(name = ["a"], waitFor = "1m") open fun work(id: Long) = id
    open fun all() = listOf(1L, 2L).sortedBy { self.work(it) }
}

@Transactional
open class InlinedUnderLock {
    @Locked(name = ["a"], waitFor = "1m") open fun work(id: Long) = id
    @Locked(name = ["a"], waitFor = "1m") open fun all() = listOf(1L, 2L).sortedBy { work(it) }
}

@Transactional
open class Runner {
    @Bean @Locked(name = ["a"], waitFor = "1m") open fun work(client: dev.fencelock.Client) = Runnable { println(client) }
}

@Transactional
open class AllowedValueClass : Function<Long, OrderId> {
    @Locked(name = ["a"], waitFor = "1m", allowUnverified = true)
    override fun apply(id: Long) = OrderId(LockedMethods.currentLock().token())
}

@Transactional
open class AllowedInlinedOnThis {
    @Locked(name = ["a"], waitFor = "1m", allowUnverified = true)
    open fun work(id: Long) = id
    open fun all() = listOf(1L, 2L).sortedBy { work(it) }
}

@Transactional
open class AllowedInlinedOnProxy {
    @Autowired @Lazy lateinit var self: AllowedInlinedOnProxy
    @Locked(name = ["a"], waitFor = "1m", allowUnverified = true)
    open fun work(id: Long) = id
    open fun all() = listOf(1L, 2L).sortedBy { self.work(it) }
}

@Transactional
open class AllowedInlinedUnderLock {
    @Locked(name = ["a"], waitFor = "1m", allowUnverified = true)
    open fun work(id: Long) = id
    @Locked(name = ["a"], waitFor = "1m") open fun all() = listOf(1L, 2L).sortedBy { work(it) }
}
