package jobs;

import dev.fencelock.*;
import dev.fencelock.spring.FencelockProvider;
import java.time.Duration;
import java.util.Optional;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.scheduling.annotation.EnableScheduling;

// RECIPE billing provider

// RECIPE shipping provider

// RECIPE provider

// RECIPE released provider
