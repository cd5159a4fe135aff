import com.sun.source.tree.ClassTree;
import com.sun.source.tree.MethodTree;
import com.sun.source.tree.ModifiersTree;
import com.sun.source.tree.Tree;
import com.sun.source.tree.VariableTree;
import com.sun.source.util.JavacTask;
import javax.lang.model.element.Modifier;
import javax.tools.ToolProvider;

/** Prints the public classes and members of these source files. It only parses them, so it needs none of their libraries. */
class SourceNames {
    static boolean isPublic(ModifiersTree modifiers) {
        return modifiers.getFlags().contains(Modifier.PUBLIC);
    }

    static void describe(String owner, Tree tree) {
        if (tree instanceof ClassTree type && isPublic(type.getModifiers())) {
            String name = owner + "." + type.getSimpleName();
            System.out.println(name);
            if (type.getExtendsClause() != null)
                System.out.println(name + " is a " + type.getExtendsClause());
            type.getImplementsClause().forEach(implemented -> System.out.println(name + " is a " + implemented));
            type.getMembers().forEach(member -> describe(name, member));
        } else if (tree instanceof MethodTree method && isPublic(method.getModifiers())) {
            System.out.println(owner + "." + method.getName()
                + method.getParameters().stream().map(VariableTree::getType).toList()
                + (method.getModifiers().getFlags().contains(Modifier.STATIC) ? " static" : "")
                + (method.getReturnType() == null ? "" : " " + method.getReturnType())
                + " throws [" + method.getThrows() + "]");
        } else if (tree instanceof VariableTree field && isPublic(field.getModifiers())) {
            System.out.println(owner + "." + field.getName() + " " + field.getType());
        }
    }

    public static void main(String[] files) throws Exception {
        var compiler = ToolProvider.getSystemJavaCompiler();
        var sources = compiler.getStandardFileManager(null, null, null).getJavaFileObjects(files);
        for (var unit : ((JavacTask) compiler.getTask(null, null, null, null, null, sources)).parse())
            unit.getTypeDecls().forEach(type -> describe(unit.getPackageName().toString(), type));
    }
}
