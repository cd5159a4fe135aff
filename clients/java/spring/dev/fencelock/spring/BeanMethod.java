package dev.fencelock.spring;

import java.io.IOException;
import java.io.InputStream;
import java.lang.reflect.Method;
import java.util.Set;
import org.springframework.asm.ClassReader;
import org.springframework.asm.ClassVisitor;
import org.springframework.asm.Handle;
import org.springframework.asm.MethodVisitor;
import org.springframework.asm.SpringAsmInfo;
import org.springframework.asm.Type;
import org.springframework.beans.BeanUtils;

/**
 * Checks a {@code @Bean} method that has {@link Locked}. Its lock is released as soon as the bean has been created.
 *
 * <p>That is correct for a method that seeds a table in its own body. But {@code return args -> seed()} does its work
 * later, without the lock. A body that only creates a lambda is certainly this mistake. Any other body may be correct.
 */
final class BeanMethod extends ClassVisitor {
    /** The classes that compilers call for null checks. Such calls do not count as work. */
    private static final Set<String> NULL_CHECKS = Set.of("java/util/Objects", "kotlin/jvm/internal/Intrinsics");

    private final Method method;
    private int lambdas;
    private int calls;

    private BeanMethod(Method method) {
        super(SpringAsmInfo.ASM_VERSION);
        this.method = method;
    }

    /** Throws if the method's work may run without the lock. */
    static void check(Method method) {
        if (!LockedMethod.has(method, "org.springframework.context.annotation.Bean")
            || BeanUtils.isSimpleValueType(method.getReturnType()) || method.getReturnType() == void.class)
            return;
        String problem = "is a @Bean method, so it holds the lock only while it creates the bean. Any work that the "
            + method.getReturnType().getSimpleName() + " does later runs without the lock. Move such work and the annotation "
            + "to a method of a service";
        if (new BeanMethod(method).onlyCreatesLambda())
            throw LockedMethod.refusal(method, problem);
        LockedMethod.refuseUnverified(method, problem, "the method does all protected work before it returns");
    }

    private boolean onlyCreatesLambda() {
        Class<?> owner = method.getDeclaringClass();
        try (InputStream bytes = owner.getResourceAsStream("/" + Type.getInternalName(owner) + ".class")) {
            new ClassReader(bytes).accept(this, ClassReader.SKIP_DEBUG);
            return lambdas > 0 && calls == 0;
        } catch (IOException | RuntimeException unreadable) {
            // SelfCalls has already warned that the class file cannot be read.
            return false;
        }
    }

    @Override
    public MethodVisitor visitMethod(int access, String name, String descriptor, String signature, String[] exceptions) {
        if (!name.equals(method.getName()) || !descriptor.equals(Type.getMethodDescriptor(method)))
            return null;
        return new MethodVisitor(api) {
            @Override
            public void visitMethodInsn(int opcode, String type, String callee, String calleeDescriptor, boolean isInterface) {
                if (!NULL_CHECKS.contains(type))
                    calls++;
            }

            @Override
            public void visitInvokeDynamicInsn(String callee, String calleeDescriptor, Handle bootstrap, Object... arguments) {
                if (bootstrap.getOwner().equals("java/lang/invoke/LambdaMetafactory"))
                    lambdas++;
            }
        };
    }
}
