package dev.fencelock.spring;

import java.io.IOException;
import java.io.InputStream;
import java.lang.reflect.Method;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.stream.Stream;
import org.springframework.asm.ClassReader;
import org.springframework.asm.ClassVisitor;
import org.springframework.asm.Handle;
import org.springframework.asm.MethodVisitor;
import org.springframework.asm.Opcodes;
import org.springframework.asm.SpringAsmInfo;
import org.springframework.asm.Type;

/**
 * Finds a call of a locked method in the bytecode of its own class. Such a call bypasses Spring's proxy, and therefore
 * takes no lock.
 */
final class SelfCalls extends ClassVisitor {
    /** The suffix of the static method that Kotlin generates to fill in default arguments. */
    private static final String KOTLIN_DEFAULTS = "$default";

    private final Class<?> owner;
    /** The locked methods, keyed by their name and JVM descriptor. */
    private final Map<String, Method> locked = new HashMap<>();
    private final Set<String> visited = new HashSet<>();
    /**
     * The nested classes that the code calls, and that must be searched too. Kotlin does not list the classes of
     * inlined lambdas among the inner classes.
     */
    private final Queue<String> used = new ArrayDeque<>();
    /** The checks of calls that may be correct. They run after the search, which catches exceptions. */
    private final List<Runnable> doubts = new ArrayList<>();
    private boolean isInInlinedLambda;
    private String callerClass;
    private IllegalStateException refusal;

    private SelfCalls(Class<?> owner) {
        super(SpringAsmInfo.ASM_VERSION);
        this.owner = owner;
    }

    /**
     * Searches {@code owner}, which is a bean's class or one of its supertypes, for calls of the locked methods. Throws
     * if a call may bypass the lock.
     */
    static void check(Class<?> owner, Map<Method, LockedMethod> methods) {
        var search = new SelfCalls(owner);
        methods.forEach((declared, method) -> {
            search.locked.put(declared.getName() + Type.getMethodDescriptor(declared), method.method());
            search.locked.put(declared.getName() + KOTLIN_DEFAULTS, method.method());
        });
        search.read(Type.getInternalName(owner));
        search.isInInlinedLambda = true;
        while (!search.used.isEmpty())
            search.read(search.used.remove());
        if (search.refusal != null)
            throw search.refusal;
        search.doubts.forEach(Runnable::run);
    }

    private void read(String type) {
        if (!visited.add(type))
            return;
        try (InputStream bytes = owner.getResourceAsStream("/" + type + ".class")) {
            new ClassReader(bytes).accept(this, ClassReader.SKIP_DEBUG);
        } catch (IOException | RuntimeException error) {
            // A generated class has no class file, and a newer class file format may be unsupported.
            LockedMethods.LOGGER.log(System.Logger.Level.WARNING, "cannot read the class file of " + type.replace('/', '.')
                + " (" + error + "). Make sure that it does not call its own @Locked methods, because such a call takes no lock");
        }
    }

    @Override
    public void visit(int version, int access, String type, String signature, String parent, String[] interfaces) {
        callerClass = type.replace('/', '.');
    }

    @Override
    public void visitInnerClass(String type, String outer, String simpleName, int access) {
        String enclosing = callerClass;
        if (isNested(type))
            read(type);
        callerClass = enclosing;
    }

    @Override
    public MethodVisitor visitMethod(int access, String caller, String callerDescriptor, String signature, String[] exceptions) {
        boolean isBridge = (access & Opcodes.ACC_BRIDGE) != 0;
        if (isBridge && locked.containsKey(caller + callerDescriptor)
            || caller.endsWith(KOTLIN_DEFAULTS) && locked.containsKey(caller))
            return null;
        return new Caller(caller, callerDescriptor, isBridge);
    }

    private final class Caller extends MethodVisitor {
        private final String caller;
        private final String callerDescriptor;
        private final boolean isBridge;
        private final List<Method> callees = new ArrayList<>();
        /**
         * Whether the method refers to an instance of the bean's class other than {@code this}, such as an injected
         * proxy.
         */
        private boolean hasOtherInstance;

        Caller(String caller, String callerDescriptor, boolean isBridge) {
            super(SpringAsmInfo.ASM_VERSION);
            this.caller = caller;
            this.callerDescriptor = callerDescriptor;
            this.isBridge = isBridge;
            hasOtherInstance = callerDescriptor.contains(Type.getDescriptor(owner));
        }

        @Override
        public void visitMethodInsn(int opcode, String type, String name, String descriptor, boolean isInterface) {
            if (isNested(type))
                used.add(type);
            noteValue(descriptor);
            Method callee = locked.get(name.endsWith(KOTLIN_DEFAULTS) ? name : name + descriptor);
            boolean isOverrideOfCallee = opcode == Opcodes.INVOKESPECIAL && callee != null
                // An override that calls super already holds the lock.
                && callee.equals(locked.get(caller + callerDescriptor));
            if (callee != null && !isOverrideOfCallee && isOnOwner(opcode, type, name))
                callees.add(callee);
        }

        @Override
        public void visitInvokeDynamicInsn(String name, String descriptor, Handle bootstrap, Object... arguments) {
            for (Object argument : arguments) {
                // For an inherited method, javac names the declaring class, so use the type of the captured receiver
                // instead.
                if (argument instanceof Handle method)
                    visitMethodInsn(Opcodes.INVOKEVIRTUAL, descriptor.startsWith("(" + Type.getDescriptor(owner))
                        ? Type.getInternalName(owner) : method.getOwner(), method.getName(), method.getDesc(), false);
            }
        }

        @Override
        public void visitFieldInsn(int opcode, String type, String name, String descriptor) {
            if (!name.startsWith("this$"))
                noteValue(descriptor);
        }

        @Override
        public void visitTypeInsn(int opcode, String type) {
            noteValue(Type.getObjectType(type).getDescriptor());
        }

        @Override
        public void visitEnd() {
            callees.forEach(this::report);
        }

        /**
         * Sets hasOtherInstance if the descriptor names the bean's class. For a method, that tests the return type,
         * which ends its descriptor.
         */
        private void noteValue(String descriptor) {
            hasOtherInstance |= descriptor.endsWith(Type.getDescriptor(owner));
        }

        private void report(Method callee) {
            String call = "is called from " + callerClass + "." + caller + ", and a call within a bean takes no lock. Move one "
                + "of the two methods to another bean, outside this class";
            if (isBridge)
                doubts.add(() -> LockedMethod.refuseUnverified(callee, "overrides a generic method with a value class, so a call "
                    + "through that supertype takes no lock. " + LockedMethod.VALUE_CLASS_REMEDY, "nothing calls it in that way"));
            else if (isInInlinedLambda && (hasOtherInstance || !isInUnlockedPublicMethod()))
                doubts.add(() -> LockedMethod.refuseUnverified(callee, call,
                    "that call goes through an injected proxy, or its caller holds the same lock"));
            else
                refusal = LockedMethod.refusal(callee, call);
        }
    }

    /**
     * Returns whether the current lambda class belongs to a public method that is not locked. Kotlin names a lambda's
     * class after the enclosing method. In any other method, the lock may already be held.
     */
    private boolean isInUnlockedPublicMethod() {
        List<Method> enclosing = Stream.of(owner.getMethods())
            .filter(method -> callerClass.startsWith(owner.getName() + "$" + method.getName() + "$")).toList();
        return !enclosing.isEmpty() && enclosing.stream()
            .noneMatch(method -> locked.containsKey(method.getName() + Type.getMethodDescriptor(method)));
    }

    private boolean isNested(String type) {
        return type.startsWith(Type.getInternalName(owner) + "$");
    }

    /**
     * Returns whether the instruction calls a method of the bean's own class. An ordinary call through a supertype does
     * not count, because a decorator calls its delegate in that way.
     */
    private boolean isOnOwner(int opcode, String type, String name) {
        if (opcode == Opcodes.INVOKESPECIAL || name.endsWith(KOTLIN_DEFAULTS))
            return Types.hierarchyOf(owner).map(Type::getInternalName).anyMatch(type::equals);
        return type.equals(Type.getInternalName(owner));
    }
}
