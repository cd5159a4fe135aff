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
 * Examines a locked {@code @Bean} method, whose lock ends when the bean has been created.
 *
 * <p>That is right for a method that seeds a table in its own body. But {@code return args -> seed()} does its work later,
 * without the lock. A body that only creates a lambda is certainly this mistake. Any other may be right.
 */
final class BeanMethod extends ClassVisitor {
    /** Compilers call these classes to check for null. */
    private static final Set<String> NULL_CHECKS = Set.of("java/util/Objects", "kotlin/jvm/internal/Intrinsics");

    private final Method method;
    private int lambdas;
    private int calls;

    private BeanMethod(Method method) {
        super(SpringAsmInfo.ASM_VERSION);
        this.method = method;
    }

    /** Throws if the work certainly runs without the lock, and adds to {@code doubts} if it may. */
    static void check(Method method, Set<String> doubts) {
        if (!LockedMethod.has(method, "org.springframework.context.annotation.Bean")
            || BeanUtils.isSimpleValueType(method.getReturnType()) || method.getReturnType() == void.class)
            return;
        String problem = "is a @Bean method, so it holds the lock only while it creates the bean. Any work that the "
            + method.getReturnType().getSimpleName() + " does later runs without the lock. Move such work and the annotation "
            + "to a method of a service";
        if (new BeanMethod(method).onlyCreatesLambda())
            throw LockedMethod.refusal(method, problem);
        doubts.add(LockedMethod.titleOf(method) + " " + problem);
    }

    private boolean onlyCreatesLambda() {
        Class<?> owner = method.getDeclaringClass();
        try (InputStream bytes = owner.getResourceAsStream("/" + Type.getInternalName(owner) + ".class")) {
            new ClassReader(bytes).accept(this, ClassReader.SKIP_DEBUG);
            return lambdas > 0 && calls == 0;
        } catch (IOException | RuntimeException unreadable) { // SelfCalls has warned of that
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
